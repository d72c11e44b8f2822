{{- define "klamm.selector" -}}
app.kubernetes.io/name: klamm
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "klamm.labels" -}}
{{ include "klamm.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{/* Security protocol of all listeners. */}}
{{- define "klamm.protocol" -}}
{{- if .Values.users.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* Name of the listener for clients and other brokers. */}}
{{- define "klamm.listener" -}}
{{- $name := .Values.listenerName | default (include "klamm.protocol" .) | upper }}
{{- $ports := dict }}
{{- range splitList "," (get .Values.config "listeners" | nospace | upper) }}
{{- $_ := set $ports (splitList ":" . | first) (splitList ":" . | last) }}
{{- end }}
{{- if not (hasKey $ports $name) }}
{{- range $other, $port := $ports }}
{{- if eq $port "9092" }}{{ $name = $other }}{{ end }}
{{- end }}
{{- end }}
{{- $name }}
{{- end }}
