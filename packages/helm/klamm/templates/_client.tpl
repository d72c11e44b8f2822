{{/*
The pod template of a Job that is a client of the cluster. It has the nodes' image, restrictions, files and machines, but
neither their storage nor their variables. It runs .script after client.sh, with the login in .secretName or that of the nodes.
*/}}
{{- define "klamm.clientPod" -}}
{{- $job := . }}
{{- with .root }}
{{- $template := (include (print .Template.BasePath "/statefulset.yaml") . | fromYaml).spec.template }}
{{- $pod := omit $template.spec "topologySpreadConstraints" "affinity" "initContainers" "terminationGracePeriodSeconds" }}
{{- with dig "affinity" "nodeAffinity" nil $template.spec }}
{{- $_ := set $pod "affinity" (dict "nodeAffinity" .) }}
{{- end }}
{{- $node := first $pod.containers }}

{{- $client := dict "name" "klamm-client" "emptyDir" (dict "medium" "Memory") }}
{{- $omitted := list "data" "config" "quorum" }}
{{- with $job.secretName }}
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
{{- $container := merge (pick $node "image" "imagePullPolicy" "securityContext") (dict
  "name" $job.name
  "command" (list "/bin/sh" "-c" (print (.Files.Get "files/client.sh") $job.script) $job.name)
  "args" $job.arguments
  "env" $env
  "resources" ($job.resources | default $node.resources)
  "volumeMounts" $mounts
) }}
{{- $_ := set $pod "containers" (list $container) }}
{{- $_ := set $pod "volumes" $volumes }}
{{- $_ := set $pod "restartPolicy" "Never" }}
{{- /* Another name keeps the pod out of the Services and the disruption budget. A sidecar would keep it running. */}}
{{- $labels := dict "app.kubernetes.io/name" (print "klamm-" $job.name) "sidecar.istio.io/inject" "false" }}
{{- $annotations := merge (dict "linkerd.io/inject" "disabled") (.Values.podAnnotations | default dict) }}
{{- dict "metadata" (dict "labels" (merge $labels $template.metadata.labels) "annotations" $annotations) "spec" $pod | toYaml }}
{{- end }}
{{- end }}
