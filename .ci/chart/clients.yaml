# Values that enable the bridge and the connectors, and set every label and annotation.
serviceMonitor: true
serviceMonitorLabels: {release: monitoring}
serviceAnnotations: {example.org/name: bootstrap}
outside: {type: NodePort, annotations: {example.org/name: core-$(POD_INDEX)}}
gateway:
  enabled: true
  serviceAnnotations: {example.org/name: mqtt}
  config: {allowAnonymous: true}
bridge:
  serviceAnnotations: {example.org/name: dashboard}
  config: {alerts: {file: /etc/sluice/config/alerts.yaml}}
  files:
    alerts.yaml: |
      rules: [{name: hot, topic: mqtt, above: 30}]
connect:
  enabled: true
  serviceAnnotations: {example.org/name: connect}
  storage: {size: 1Gi}
  config:
    connectors: [{name: archive, topics: [mqtt], files: {dir: /var/lib/sluice/archive, format: csv}}]
