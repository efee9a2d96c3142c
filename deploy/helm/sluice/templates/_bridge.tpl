{{/* The settings of the bridge that runs before an upgrade, or "". */}}
{{- define "sluice.runningBridge" -}}
{{- lookup "v1" "ConfigMap" .Release.Namespace (print .Release.Name "-bridge") | dig "data" "bridge.yaml" "" }}
{{- end }}

{{/* "true" if the release has a bridge, and else "". */}}
{{- define "sluice.hasBridge" -}}
{{- $enabled := toString (.Values.bridge).enabled }}
{{- if or (eq $enabled "true") (and (eq $enabled "auto") (or .Release.IsInstall (include "sluice.runningBridge" .))) }}true{{ end }}
{{- end }}

{{/*
The name of the Secret with the login of admin, or "" if the chart sets up none. The clients of a bridge that runs
without a login have no credentials, so auto leaves it as it is.
*/}}
{{- define "sluice.loginSecret" -}}
{{- if include "sluice.hasBridge" . }}
{{- $bridge := .Values.bridge }}
{{- $dashboard := ($bridge.config).dashboard | default dict }}
{{- $running := include "sluice.runningBridge" . }}
{{- $before := fromYaml $running }}
{{- $wasOpen := and $running (not $before.adminLogin) (not ($before.dashboard).login) }}
{{- $open := or $wasOpen ($dashboard.commands).anonymous }}
{{- $login := toString $bridge.login }}
{{- if and (not $dashboard.login) (or (eq $login "true") (and (eq $login "auto") (or $bridge.loginSecret (not $open)))) }}
{{- $bridge.loginSecret | default (print .Release.Name "-admin") }}
{{- end }}
{{- end }}
{{- end }}

{{/* The name of the dashboard's port. Each needs other settings in the ServiceMonitor. */}}
{{- define "sluice.dashboardPort" -}}
{{- if ((((.Values.bridge).config).dashboard).tls).cert }}dashboard-tls
{{- else if include "sluice.loginSecret" . }}dashboard
{{- else }}http
{{- end }}
{{- end }}
