{{- $files := dict "cert" "/etc/sluice/tls/tls.crt" "key" "/etc/sluice/tls/tls.key" }}
{{- $config := dict }}
{{- /* A node that requires TLS rejects the nodes without it, so the rolling upgrade would stall at the first node. */}}
{{- $running := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- $before := dig "data" "core.yaml" "{}" $running | fromYaml }}
{{- if and $running (not ((.Values.config).tls).nodeOptional) (not ($before.tls).nodeOptional) (ne (empty .Values.tls.secret) (empty ($before.tls).node)) }}
{{- fail "tls.secret: enable or disable TLS on a running cluster in two upgrades: the first with config.tls.nodeOptional=true, the second without it" }}
{{- end }}
{{- if .Values.tls.secret }}
{{- $_ := set $config "tls" (dict "kafka" $files "node" (merge (dict "ca" "/etc/sluice/tls/ca.crt") $files)) }}
{{- if and (.Values.schemaRegistry).enabled (not ((.Values.config).tls).http) }}
{{- $_ := set $config "schemaRegistry" (dict "listen" ":8081" "tls" $files) }}
{{- end }}
{{- end }}
{{- if .Values.outside.type }}
{{- $outside := dict "name" "OUTSIDE" "listen" ":9094" }}
{{- if .Values.tls.secret }}{{ $_ := set $outside "tls" $files }}{{ end }}
{{- $_ := set $config "listeners" (list $outside) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "sluice.labels" (list . "core") | nindent 4 }}
data:
  core.yaml: |
    {{- mergeOverwrite $config (deepCopy .Values.config) | toYaml | nindent 4 }}
