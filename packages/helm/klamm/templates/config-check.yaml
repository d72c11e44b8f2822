{{- /* Not in plain `helm template`, whose users would apply the Job as an ordinary, immutable object. */}}
{{- if and (include "klamm.enabled" .) .Values.checkConfig .Release.IsUpgrade }}
{{- $name := printf "%s-check" (include "klamm.name" .) }}
{{- /* The pod of node 0, as its variables and files are part of the configuration. */}}
{{- $template := (include (print .Template.BasePath "/statefulset.yaml") . | fromYaml).spec.template }}
{{- $pod := omit $template.spec "topologySpreadConstraints" "affinity" "initContainers" }}
{{- with dig "affinity" "nodeAffinity" nil $template.spec }}
{{- $_ := set $pod "affinity" (dict "nodeAffinity" .) }}
{{- end }}

{{- /* It gets no storage of the nodes, and does not wait for Secrets and ConfigMaps that this upgrade will create. */}}
{{- $volumes := list (dict "name" "data" "emptyDir" dict) }}
{{- range $volume := $pod.volumes }}
{{- with or .secret .configMap }}{{ $_ := set . "optional" true }}{{ end }}
{{- if eq .name "config" }}
{{- $volume = dict "name" .name "secret" (dict "secretName" $name) }}
{{- else if or .persistentVolumeClaim .ephemeral }}
{{- $volume = dict "name" .name "emptyDir" dict }}
{{- end }}
{{- $volumes = append $volumes $volume }}
{{- end }}
{{- $container := omit (first $pod.containers) "ports" "startupProbe" "readinessProbe" "livenessProbe" }}
{{- range concat $container.env ($container.envFrom | default list) }}
{{- with or .secretRef .configMapRef (.valueFrom).secretKeyRef (.valueFrom).configMapKeyRef }}{{ $_ := set . "optional" true }}{{ end }}
{{- end }}

{{- /* `klamm format` validates the configuration like a node, connects to nothing, and exists in every release. */}}
{{- $script := printf "unset AWAITED_ADDRESS KLAMM_IMPORT\n%s" (last $container.command) }}
{{- $format := splitList " " "klamm format --cluster-id check --no-initial-controllers --data-dir /var/lib/kafka/data/check" }}
{{- $_ := set $container "command" (concat (initial $container.command) (list $script) $format) }}
{{- /* There may be no room for another node, and a ResourceQuota may require limits. */}}
{{- $small := dict "cpu" "100m" "memory" "128Mi" }}
{{- $_ := set $container "resources" (dict "requests" $small "limits" $small) }}
{{- $_ := set $pod "containers" (list $container) }}
{{- $_ := set $pod "volumes" $volumes }}
{{- $_ := set $pod "restartPolicy" "Never" }}
{{- /* Another name keeps the pod out of the Services. The sidecar of a service mesh would keep it running. */}}
{{- $labels := dict "app.kubernetes.io/name" "klamm-check" "apps.kubernetes.io/pod-index" "0" "sidecar.istio.io/inject" "false" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
data:
  server.properties: {{ get (include "klamm.files" . | fromJson) "server.properties" | b64enc }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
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
    metadata:
      labels:
        {{- merge $labels $template.metadata.labels | toYaml | nindent 8 }}
      annotations:
        linkerd.io/inject: disabled
    spec:
      {{- toYaml $pod | nindent 6 }}
{{- end }}
