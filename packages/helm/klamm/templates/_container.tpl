{{/* What a node's container shares with that of its restore. */}}
{{- define "klamm.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
env:
  - name: POD
    valueFrom:
      fieldRef:
        fieldPath: metadata.name
  - name: NAMESPACE
    valueFrom:
      fieldRef:
        fieldPath: metadata.namespace
  - name: KAFKA_NODE_ID
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
  - name: CONTROLLERS
    value: {{ include "klamm.controllers" . | quote }}
  {{- if gt (int .Values.replicas) 1 }}
  - name: AWAITED_ADDRESS
    valueFrom:
      fieldRef:
        fieldPath: status.podIP
  {{- end }}
  {{- if .Values.external.enabled }}
  - name: NODE
    value: $(KAFKA_NODE_ID)
  - name: HOST_IP
    valueFrom:
      fieldRef:
        fieldPath: status.hostIP
  - name: EXTERNAL_HOST
    value: {{ .Values.external.host | default "$(HOST_IP)" | quote }}
  {{- if eq .Values.external.type "NodePort" }}
  - name: EXTERNAL_NODE_PORT
    value: {{ int .Values.external.nodePort | quote }}
  {{- end }}
  {{- end }}
  - name: KAFKA_ADVERTISED_LISTENERS
    {{- $own := printf "%s://$(POD).%s-nodes.$(NAMESPACE).svc:9092" (include "klamm.listener" .) (include "klamm.name" .) }}
    value: {{ get .Values.config "advertised.listeners" | default $own | quote }}
  - name: KLAMM_CONFIG
    value: /etc/klamm/server.properties
  # IPv4 and IPv6, as the probes use the pod's address.
  - name: KLAMM_ADMIN_LISTEN
    value: ":9404"
  {{- if .Values.schemaRegistry.enabled }}
  - name: KLAMM_SCHEMA_REGISTRY
    value: ":{{ int .Values.schemaRegistry.port }}"
  {{- end }}
  {{- if .Values.users.secretName }}
  - name: KLAMM_USERS_FILE
    value: /etc/klamm-users/users
  - name: KLAMM_SECRETS_DIR
    value: /etc/klamm-users
  {{- end }}
  {{- with .Values.authorizer.allow }}
  - name: KLAMM_ALLOW
    value: {{ join ";" . | quote }}
  {{- end }}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
resources:
  {{- toYaml .Values.resources | nindent 2 }}
volumeMounts:
  - name: data
    mountPath: /var/lib/kafka/data
  - name: config
    mountPath: /etc/klamm
  - name: quorum
    mountPath: /etc/klamm-quorum
  {{- if include "klamm.needsTemporary" . }}
  # For the temporary files of SQL queries.
  - name: klamm-temporary
    mountPath: /var/tmp
  {{- end }}
  {{- range $kind := list "tls" "users" }}
  {{- if (get $.Values $kind).secretName }}
  - name: {{ $kind }}
    mountPath: /etc/klamm-{{ $kind }}
    readOnly: true
  {{- end }}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* Not empty unless extraVolumeMounts has /var/tmp. */}}
{{- define "klamm.needsTemporary" -}}
{{- $paths := list }}
{{- range .Values.extraVolumeMounts }}{{ $paths = append $paths (clean (toString .mountPath)) }}{{ end }}
{{- if not (has "/var/tmp" $paths) }}true{{ end }}
{{- end }}

{{/* The init container that restores node 0, and holds the other nodes back until then. */}}
{{- define "klamm.restoreContainer" -}}
{{- $restore := .Values.restore }}
{{- $container := include "klamm.container" . | fromYaml }}
{{- $arguments := list $restore.location | compact }}
{{- range $option, $value := dict "id" $restore.id "remote" $restore.remote "keep-topic" (join "," $restore.keepTopics) }}
{{- with $value }}{{ $arguments = append $arguments (printf "--%s=%s" $option .) }}{{ end }}
{{- end }}
{{- if .Values.backup.instanceCredentials }}{{ $arguments = append $arguments "--instance-credentials" }}{{ end }}
{{- $directory := get (include "klamm.config" . | fromJson) "log.dirs" }}
{{- $own := list (dict "name" "DATA_DIRECTORY" "value" $directory) (dict "name" "TMPDIR" "value" "/var/tmp") }}
{{- $_ := set $container "env" (concat $own $container.env) }}
{{- $sources := .Values.extraEnvFrom | default list }}
{{- with .Values.backup.secretName }}{{ $sources = append $sources (dict "secretRef" (dict "name" .)) }}{{ end }}
{{- $command := list "/bin/bash" "-c" (.Files.Get "files/restore.sh") "restore" }}
{{- merge (dict "name" "restore" "command" $command "args" $arguments "envFrom" $sources) $container | toYaml }}
{{- end }}
