{{- if .Values.gateway.enabled }}
{{- $config := dict
  "dataDir" "/var/lib/sluice/edge"
  "mqtt" (dict "listen" ":1883" "webSocket" (dict "listen" ":8083"))
  "http" (dict "listen" ":8080")
  "uplink" (dict "core" (splitList "," (include "sluice.first" (list . 9092)))) }}
{{- if .Values.gateway.replicated }}
{{- if or (lt (int .Values.replicas) 3) (lt (int .Values.gateway.replicas) 2) }}
{{- fail "gateway.replicated: requires replicas of at least 3 and gateway.replicas of at least 2" }}
{{- end }}
{{- $config = merge $config (dict "replicated" true "name" .Release.Name) }}
{{- else if gt (int .Values.gateway.replicas) 1 }}
{{- $_ := set $config "pool" (printf "%s.%s" .Release.Name .Release.Namespace | trunc 100) }}
{{- end }}
{{- if .Values.tls.secret }}{{ $_ := set $config.uplink "tls" (dict "ca" "/etc/sluice/tls/ca.crt") }}{{ end }}
{{- if (.Values.gateway.tls).secret }}
{{- $_ := set $config.mqtt "tls" (dict "listen" ":8883" "cert" "/etc/sluice/devices/tls.crt" "key" "/etc/sluice/devices/tls.key") }}
{{- $_ := set $config.mqtt.webSocket "tlsListen" ":8084" }}
{{- $_ := set $config.http "tlsListen" ":8443" }}
{{- end }}
{{- if .Values.gateway.users }}
{{- $_ := set $config "users" "/etc/sluice/users/users.yaml" }}
{{- else if not .Values.gateway.config.allowAnonymous }}
{{- fail "gateway.users: set it to the name of a Secret with the key users.yaml, or set gateway.config.allowAnonymous=true" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-gateway
  labels: {{- include "sluice.labels" (list . "gateway") | nindent 4 }}
data:
  edge.yaml: |
    {{- mergeOverwrite $config (deepCopy .Values.gateway.config) | toYaml | nindent 4 }}
{{- end }}
