{{- if and (include "klamm.enabled" .) .Values.backup.location }}
{{- $backup := .Values.backup }}
{{- $name := include "klamm.name" . }}
{{- $arguments := list $backup.location (printf "--bootstrap-server=%s.%s.svc:9092" $name .Release.Namespace) }}
{{- with int $backup.keep }}{{ $arguments = append $arguments (printf "--keep=%d" .) }}{{ end }}
{{- with $backup.throttle }}{{ $arguments = append $arguments (printf "--throttle=%s" .) }}{{ end }}
{{- if $backup.instanceCredentials }}{{ $arguments = append $arguments "--instance-credentials" }}{{ end }}
{{- $template := include "klamm.clientPod" (dict
  "root" .
  "name" "backup"
  "script" "exec klamm backup --command-config \"$settings\" \"$@\"\n"
  "arguments" $arguments
  "secretName" $backup.clientSecretName
  "resources" $backup.resources
) | fromYaml }}
{{- with $backup.secretName }}
{{- $_ := set (first $template.spec.containers) "envFrom" (list (dict "secretRef" (dict "name" .))) }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  # A new run would cancel the one before.
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      template:
        {{- toYaml $template | nindent 8 }}
{{- end }}
