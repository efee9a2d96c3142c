{{- if (.Values.backup).location }}
{{- $backup := .Values.backup }}
{{- $args := list "backup" $backup.location (print "--keep=" ($backup.keep | default 30)) (print "--bootstrap=" (include "sluice.first" (list . 9092))) }}
{{- if .Values.tls.secret }}{{ $args = append $args "--tls-ca=/etc/sluice/tls/ca.crt" }}{{ end }}
{{- $pod := dict "restartPolicy" "Never" }}
{{- $claim := "" }}
{{- if and (include "sluice.hasBridge" .) .Values.bridge.storage }}
{{- $config := .Values.bridge.config | default dict }}
{{- $history := dig "history" "location" "" $config }}
{{- if not (contains "://" $history) }}
{{- /* The history is on the first bridge's volume, which only pods on that machine can mount. */}}
{{- $bridge := printf "%s-bridge-0" .Release.Name }}
{{- $claim = print "data-" $bridge }}
{{- $history = $history | default (print (dig "data" "/var/lib/sluice/bridge" $config) "/history") }}
{{- $near := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (dict "statefulset.kubernetes.io/pod-name" $bridge)) }}
{{- $_ := set $pod "affinity" (dict "podAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $near))) }}
{{- end }}
{{- $args = append $args (print "--history=" $history) }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-backup
  labels: {{- include "sluice.labels" (list . "backup") | nindent 4 }}
spec:
  schedule: {{ $backup.schedule | default "0 3 * * *" | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        metadata:
          labels: {{- include "sluice.selector" (list . "backup") | nindent 12 }}
        spec:
          {{- include "sluice.pod" (list $pod $backup.pod) | nindent 10 }}
          containers:
            - name: backup
              image: {{ .Values.image | quote }}
              args: {{ concat $args ($backup.args | default list) | toJson }}
              {{- with $backup.secret }}
              envFrom: [{secretRef: {name: {{ . | quote }}}}]
              {{- end }}
              resources: {{- toYaml ($backup.resources | default dict) | nindent 16 }}
              securityContext: {{- include "sluice.containerSecurity" . | nindent 16 }}
              {{- if or $claim .Values.tls.secret }}
              volumeMounts:
                {{- if $claim }}
                - {name: history, mountPath: /var/lib/sluice, readOnly: true}
                {{- end }}
                {{- if .Values.tls.secret }}
                - {name: tls, mountPath: /etc/sluice/tls, readOnly: true}
                {{- end }}
          volumes:
            {{- with $claim }}
            - name: history
              persistentVolumeClaim: {claimName: {{ . }}}
            {{- end }}
            {{- with .Values.tls.secret }}
            - name: tls
              secret: {secretName: {{ . }}, defaultMode: 0440, items: [{key: ca.crt, path: ca.crt}]}
            {{- end }}
              {{- end }}
{{- end }}
