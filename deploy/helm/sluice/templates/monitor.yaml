{{- /* The Prometheus Operator would name each job after its Service. The alerts and dashboards expect these names. */}}
{{- define "sluice.relabelings" -}}
- {sourceLabels: [__meta_kubernetes_service_label_app_kubernetes_io_component], targetLabel: job, replacement: sluice-$1}
- {targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ .Release.Name }}}
{{- end }}
{{- if .Values.serviceMonitor }}
{{- $labels := merge (include "sluice.labels" (list . "monitor") | fromYaml) (.Values.serviceMonitorLabels | default dict) }}
# Scrapes every Service of the release that has a port named http.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: sluice
      app.kubernetes.io/instance: {{ .Release.Name }}
  endpoints:
    - port: http
      relabelings:
        {{- include "sluice.relabelings" . | nindent 8 }}
        {{- if and .Values.tls.secret (dig "tls" "http" "cert" "" .Values.config) }}
        - {sourceLabels: [__meta_kubernetes_service_label_app_kubernetes_io_component], regex: core, targetLabel: __scheme__, replacement: https}
      tlsConfig:
        ca: {secret: {name: {{ .Values.tls.secret }}, key: ca.crt}}
        serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc
        {{- end }}
    {{- $port := include "sluice.dashboardPort" . }}
    {{- if and (include "sluice.hasBridge" .) (ne $port "http") }}
    - port: {{ $port }}
      relabelings: {{- include "sluice.relabelings" . | nindent 8 }}
      {{- with include "sluice.loginSecret" . }}
      basicAuth:
        username: {name: {{ . }}, key: username}
        password: {name: {{ . }}, key: password}
      {{- end }}
      {{- if eq $port "dashboard-tls" }}
      scheme: https
      tlsConfig:
        ca: {secret: {name: {{ .Values.bridge.secret | quote }}, key: ca.crt}}
        serverName: {{ .Release.Name }}-bridge.{{ .Release.Namespace }}.svc
      {{- end }}
    {{- end }}
{{- end }}
