{{- if include "klamm.enabled" . }}
{{- $files := include "klamm.files" . | fromJson }}
{{- $secret := include "klamm.configIsSecret" . }}
apiVersion: v1
kind: {{ empty $secret | ternary "ConfigMap" "Secret" }}
metadata:
  name: {{ include "klamm.name" . }}{{ if $secret }}-config{{ end }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
data:
  {{- range $name, $text := $files }}
  {{- if $secret }}
  {{ $name }}: {{ b64enc $text }}
  {{- else }}
  {{ $name }}: |
    {{- trimSuffix "\n" $text | nindent 4 }}
  {{- end }}
  {{- end }}
---
# Nodes compare this with their settings. As it is immutable, it also protects releases that are applied without Helm.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "klamm.name" . }}-quorum
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
immutable: true
data:
  controllers: |
    {{ include "klamm.controllers" . }}
{{- end }}
