# The DNS names of the nodes. They resolve before a node is ready, because the nodes use them to form the cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{- include "sluice.labels" (list . "core") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "sluice.selector" (list . "core") | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: node, port: 9093, targetPort: node}
    - {name: http, port: 9644, targetPort: http}
---
# The bootstrap address, which leads to any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "sluice.labels" (list . "core") | nindent 4 }}
  {{- include "sluice.annotations" .Values.serviceAnnotations }}
spec:
  selector: {{- include "sluice.selector" (list . "core") | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    {{- if (.Values.schemaRegistry).enabled }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
{{- if .Values.outside.type }}
{{- range $i := until (int .Values.replicas) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-outside-{{ $i }}
  labels: {{- include "sluice.labels" (list $ "core") | nindent 4 }}
  {{- $annotations := dict }}
  {{- range $key, $value := $.Values.outside.annotations }}
  {{- $_ := set $annotations $key (replace "$(POD_INDEX)" (toString $i) $value) }}
  {{- end }}
  {{- include "sluice.annotations" $annotations }}
spec:
  type: {{ $.Values.outside.type }}
  publishNotReadyAddresses: true # this is the advertised address of exactly one node
  selector:
    {{- include "sluice.selector" (list $ "core") | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ $i }}
  ports:
    - name: outside
      port: 9094
      targetPort: outside
      {{- if eq $.Values.outside.type "NodePort" }}
      nodePort: {{ add $.Values.outside.nodePort $i }}
      {{- end }}
{{- end }}
{{- end }}
