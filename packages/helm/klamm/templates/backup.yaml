{{- if and (include "klamm.enabled" .) .Values.backup.location }}
{{- $backup := .Values.backup }}
{{- $name := include "klamm.name" . }}
{{- /* The nodes' image, restrictions, files and machines, but neither their storage nor their variables. */}}
{{- $template := (include (print .Template.BasePath "/statefulset.yaml") . | fromYaml).spec.template }}
{{- $pod := omit $template.spec "topologySpreadConstraints" "affinity" "initContainers" "terminationGracePeriodSeconds" }}
{{- with dig "affinity" "nodeAffinity" nil $template.spec }}
{{- $_ := set $pod "affinity" (dict "nodeAffinity" .) }}
{{- end }}
{{- $node := first $pod.containers }}

{{- $client := dict "name" "klamm-client" "emptyDir" (dict "medium" "Memory") }}
{{- $omitted := list "data" "config" "quorum" }}
{{- with $backup.clientSecretName }}
{{- $items := list (dict "key" "client.properties" "path" "client.properties") }}
{{- $client = dict "name" $client.name "secret" (dict "secretName" . "items" $items "defaultMode" 288) }}
{{- $omitted = append $omitted "users" }}
{{- end }}
{{- $volumes := list $client }}
{{- range $pod.volumes }}
{{- if not (has .name $omitted) }}{{ $volumes = append $volumes . }}{{ end }}
{{- end }}
{{- $mounts := list (dict "name" $client.name "mountPath" "/etc/klamm-client") }}
{{- range $node.volumeMounts }}
{{- if not (has .name $omitted) }}{{ $mounts = append $mounts . }}{{ end }}
{{- end }}

{{- $env := list (dict "name" "TMPDIR" "value" "/var/tmp") (dict "name" "PROTOCOL" "value" (include "klamm.protocol" .)) }}
{{- if .Values.tls.secretName }}
{{- $keystore := printf "/etc/klamm-tls/%s" (.Values.tls.keystoreKey | default "tls.key /etc/klamm-tls/tls.crt") }}
{{- $env = append $env (dict "name" "TRUSTSTORE" "value" (printf "/etc/klamm-tls/%s" .Values.tls.caKey)) }}
{{- $env = append $env (dict "name" "KEYSTORE" "value" $keystore) }}
{{- end }}
{{- $arguments := list $backup.location (printf "--bootstrap-server=%s.%s.svc:9092" $name .Release.Namespace) }}
{{- with int $backup.keep }}{{ $arguments = append $arguments (printf "--keep=%d" .) }}{{ end }}
{{- with $backup.throttle }}{{ $arguments = append $arguments (printf "--throttle=%s" .) }}{{ end }}
{{- if $backup.instanceCredentials }}{{ $arguments = append $arguments "--instance-credentials" }}{{ end }}
{{- $container := merge (pick $node "image" "imagePullPolicy" "securityContext") (dict
  "name" "backup"
  "command" (list "/bin/sh" "-c" (.Files.Get "files/backup.sh") "backup")
  "args" $arguments
  "env" $env
  "resources" ($backup.resources | default $node.resources)
  "volumeMounts" $mounts
) }}
{{- with $backup.secretName }}
{{- $_ := set $container "envFrom" (list (dict "secretRef" (dict "name" .))) }}
{{- end }}
{{- $_ := set $pod "containers" (list $container) }}
{{- $_ := set $pod "volumes" $volumes }}
{{- $_ := set $pod "restartPolicy" "Never" }}
{{- /* Another name keeps the pod out of the Services and the disruption budget. A sidecar would keep it running. */}}
{{- $labels := dict "app.kubernetes.io/name" "klamm-backup" "sidecar.istio.io/inject" "false" }}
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
        metadata:
          labels:
            {{- merge $labels $template.metadata.labels | toYaml | nindent 12 }}
          annotations:
            {{- merge (dict "linkerd.io/inject" "disabled") (.Values.podAnnotations | default dict) | toYaml | nindent 12 }}
        spec:
          {{- toYaml $pod | nindent 10 }}
{{- end }}
