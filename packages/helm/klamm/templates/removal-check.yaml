{{- if and (include "klamm.enabled" .) .Values.checkConfig .Release.IsUpgrade }}
{{- $name := include "klamm.name" . }}
{{- /* Only the nodes that this upgrade stops: a later one may have to repair a cluster that answers nobody. */}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $nodes := list }}
{{- range .Values.removedNodes }}
{{- if or (not $installed) (lt (int .) (int $installed.spec.replicas)) }}{{ $nodes = append $nodes (int . | toString) }}{{ end }}
{{- end }}
{{- if $nodes }}
{{- $small := dict "cpu" "100m" "memory" "128Mi" }}
{{- $template := include "klamm.clientPod" (dict
  "root" .
  "name" "check"
  "script" (.Files.Get "files/removal.sh")
  "arguments" (prepend $nodes (printf "%s.%s.svc:9092" $name .Release.Namespace))
  "resources" (dict "requests" $small "limits" $small)
) | fromYaml }}
{{- /* It reads none of extraVolumes, which may be in use or not exist yet. */}}
{{- $volumes := list }}
{{- range $template.spec.volumes }}
{{- $volumes = append $volumes (has .name (list "klamm-client" "tls" "users") | ternary . (dict "name" .name "emptyDir" dict)) }}
{{- end }}
{{- $_ := set $template.spec "volumes" $volumes }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-removal
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 600
  # A failed Job stays for an hour, for its log.
  ttlSecondsAfterFinished: 3600
  template:
    {{- toYaml $template | nindent 4 }}
{{- end }}
{{- end }}
