{{/* Refuses values that would lose data. `lookup` finds nothing in `helm template`. */}}
{{- define "klamm.checks" -}}
{{- $name := include "klamm.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $replicas := int .Values.replicas }}
{{- $controllers := include "klamm.controllers" . | int }}
{{- if gt $controllers $replicas }}
{{- fail (printf "controllers=%d needs at least that many replicas" $controllers) }}
{{- end }}
{{- /* Labels and the names of Services have 63 characters. Kubernetes accepts a longer StatefulSet, but creates no pod. */}}
{{- $longest := .Values.external.enabled | default false | ternary 44 (empty .Values.backup.location | ternary 52 45) }}
{{- if gt (len $name) $longest }}
{{- fail (printf "the name %s is too long for Kubernetes: set fullnameOverride to at most %d characters" $name $longest) }}
{{- end }}
{{- $removed := list }}
{{- range .Values.removedNodes }}
{{- if lt (int .) $replicas }}
{{- fail (printf "node %d is one of the %d replicas: delete it from removedNodes" (int .) $replicas) }}
{{- end }}
{{- $removed = append $removed (int .) }}
{{- end }}

{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- $ours := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" "" . }}
{{- if and $ours (regexMatch (printf `^%s-\d+\.\d+\.\d+` $.Chart.Name) $chart) (ne .metadata.name $name) }}
{{- fail (printf "the release has its data in the volumes of %s, and %s would start empty: set fullnameOverride=%s" .metadata.name $name .metadata.name) }}
{{- end }}
{{- end }}

{{- /* Volumes outlive `helm uninstall`, so they count if the StatefulSet is missing or scaled to zero. */}}
{{- $nodes := lookup "apps/v1" "StatefulSet" $namespace $name | dig "spec" "replicas" 0 | int }}
{{- $voters := 0 }}
{{- if not $nodes }}
{{- range (lookup "v1" "PersistentVolumeClaim" $namespace "").items }}
{{- if regexMatch (printf `^data-%s-\d+$` (regexQuoteMeta $name)) .metadata.name }}
{{- $nodes = splitList "-" .metadata.name | last | atoi | add1 | max $nodes | int }}
{{- end }}
{{- end }}
{{- if eq $nodes 1 }}{{ $voters = 1 }}{{ end }}
{{- end }}

{{- $properties := lookup "v1" "ConfigMap" $namespace $name | dig "data" "server.properties" "" }}
{{- $properties = $properties | default (lookup "v1" "Secret" $namespace (printf "%s-config" $name) | dig "data" "server.properties" "" | b64dec) }}
{{- $config := include "klamm.config" . | fromJson }}
{{- $port := int .Values.schemaRegistry.port }}
{{- if and .Values.schemaRegistry.enabled (regexMatch (printf ":%d(,|$)" $port) (printf ":9092,:9093,:9404,%s" (get $config "listeners" | nospace))) }}
{{- fail (printf "schemaRegistry.port=%d is already in use by the nodes: choose another port" $port) }}
{{- end }}
{{- /* The registry requires a login if any listener does, and with TLS alone that of the controllers does. */}}
{{- $asks := get $config (printf "listener.name.%s.ssl.client.auth" (include "klamm.listener" . | lower)) | default "none" }}
{{- $hasLogin := or (ne $asks "none") (contains "SASL_" (get $config "listener.security.protocol.map" | upper)) }}
{{- if and .Values.schemaRegistry.enabled (eq (get $config "listener.name.controller.ssl.client.auth") "required") (not $hasLogin) }}
{{- fail "with tls.secretName, clients of the schema registry must authenticate: set users.secretName or tls.clientAuth" }}
{{- end }}
{{- $isAdmitted := or $hasLogin .Values.backup.clientSecretName (eq (get $config "klamm.backup.allow.anonymous" | lower) "true") }}
{{- if and .Values.backup.location (not $isAdmitted) }}
{{- fail "a backup must authenticate: set users.secretName or tls.clientAuth, or let every client make one with klamm.backup.allow.anonymous=true in config" }}
{{- end }}
{{- include "klamm.checkRecovery" . }}
{{- with regexFind `(?m)^log\.dirs=.*$` $properties | trimPrefix "log.dirs=" }}
{{- if ne . (get $config "log.dirs") }}
{{- fail (printf "the nodes have their data in %s, and would start empty with another log.dirs in config" .) }}
{{- end }}
{{- end }}

{{- /* A failed upgrade can leave other voters in the configuration, but not in the immutable ConfigMap. */}}
{{- with lookup "v1" "ConfigMap" $namespace (printf "%s-quorum" $name) }}
{{- $voters = trim .data.controllers | atoi }}
{{- else }}
{{- if not (hasKey .Values.config "controller.quorum.voters") }}
{{- with regexFind `(?m)^controller\.quorum\.voters=.*$` $properties }}{{ $voters = splitList "," . | len }}{{ end }}
{{- end }}
{{- end }}
{{- if and $voters (lt $replicas $voters) }}
{{- fail (printf "the first %d nodes are the controllers and cannot be removed: set replicas to at least %d" $voters $voters) }}
{{- end }}
{{- if and $voters (ne $voters $controllers) }}
{{- fail (printf "the cluster was installed with controllers=%d, and %d voters could lose its metadata: set controllers=%d, which makes further nodes brokers" $voters $controllers $voters) }}
{{- end }}

{{- range untilStep $replicas $nodes 1 }}
{{- if not (has . $removed) }}
{{- fail (printf "replicas=%d would remove node %d, which may hold the only replica of a partition: drain it with klamm decommission --no-wait, then add it to removedNodes" $replicas .) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Refuses a backup that would vanish with its pod, and a restore that would not happen. */}}
{{- define "klamm.checkRecovery" -}}
{{- $location := .Values.backup.location | default "" }}
{{- if and $location (not (regexMatch "^(s3|az|gs)://" $location)) }}
{{- $isKept := dict }}
{{- range .Values.extraVolumes }}{{ $_ := set $isKept .name (not (or (hasKey . "emptyDir") (hasKey . "ephemeral"))) }}{{ end }}
{{- $isMounted := false }}
{{- range .Values.extraVolumeMounts }}
{{- if and (get $isKept .name) (hasPrefix (printf "%s/" (clean .mountPath)) (printf "%s/" (clean $location))) }}{{ $isMounted = true }}{{ end }}
{{- end }}
{{- if not $isMounted }}
{{- fail "backup.location must begin with s3://, az:// or gs://, or be a directory in a persistent volume of extraVolumeMounts" }}
{{- end }}
{{- end }}

{{- $restore := .Values.restore }}
{{- if and $restore.id (not $restore.location) }}
{{- fail "restore.id needs restore.location" }}
{{- end }}
{{- if and $restore.keepTopics (not (and $restore.location $restore.remote)) }}
{{- fail "restore.keepTopics needs restore.location and restore.remote" }}
{{- end }}
{{- $name := include "klamm.name" . }}
{{- $hasBegun := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "initContainers" list }}
{{- if and (or $restore.location $restore.remote) (not $hasBegun) }}
{{- if eq (get .Values.config "klamm.cluster.auto.create" | toString | lower) "false" }}
{{- fail "a restore founds the cluster again: set klamm.cluster.auto.create=true in config, or remove the restore values once it is done" }}
{{- end }}
{{- /* Only the claims that a StatefulSet has created have its labels. */}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items }}
{{- if and (regexMatch (printf `^data-%s-\d+$` (regexQuoteMeta $name)) .metadata.name) (eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" .) $name) }}
{{- fail (printf "a restore never overwrites, and the volume claim %s exists: uninstall the release and delete its claims, or keep their data and remove the restore values" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
