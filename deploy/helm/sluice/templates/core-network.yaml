{{- if .Values.networkPolicy.enabled }}
# Kubernetes lets the machine of a pod reach it always, so probes go on working.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "sluice.labels" (list . "core") | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "sluice.selector" (list . "core") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The nodes reach each other.
    - from:
        - podSelector:
            matchLabels: {{- include "sluice.selector" (list . "core") | nindent 14 }}
    - ports:
        - {port: kafka}
        {{- if (.Values.schemaRegistry).enabled }}
        - {port: registry}
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from:
        {{- toYaml . | nindent 8 }}
        {{- range list "gateway" "bridge" "connect" "backup" }}
        - podSelector:
            matchLabels: {{- include "sluice.selector" (list $ .) | nindent 14 }}
        {{- end }}
      {{- end }}
    {{- if .Values.outside.type }}
    - ports:
        - {port: outside}
    {{- end }}
    {{- with .Values.networkPolicy.operators }}
    - ports:
        - {port: http}
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
