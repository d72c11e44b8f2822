{{/*
Every template begins with this: it is empty if the chart is disabled. It also adds the defaults that
`helm upgrade --reuse-values` leaves out, as that option takes the defaults of the installed chart.
*/}}
{{- define "klamm.enabled" -}}
{{- $defaults := dict
  "tls" (dict "secretName" "" "keystoreKey" "tls-combined.pem" "caKey" "ca.crt" "clientAuth" "none")
  "users" (dict "secretName" "")
  "authorizer" dict
  "networkPolicy" (dict "clients" (list (dict "podSelector" dict)))
  "external" (dict "type" "LoadBalancer" "nodePort" 30094)
  "schemaRegistry" (dict "port" 8081)
  "serviceMonitor" (dict "tlsConfig" dict)
  "backup" (dict "schedule" "*/15 * * * *" "keep" 288)
  "restore" dict
  "config" dict
}}
{{- range $name, $keys := $defaults }}
{{- $section := get $.Values $name | default dict }}
{{- range $key, $value := $keys }}
{{- if not (hasKey $section $key) }}{{ $_ := set $section $key $value }}{{ end }}
{{- end }}
{{- $_ := set $.Values $name $section }}
{{- end }}
{{- range $key, $value := dict "minReadySeconds" 35 "waitForInSync" true "checkConfig" true }}
{{- if not (hasKey $.Values $key) }}{{ $_ := set $.Values $key $value }}{{ end }}
{{- end }}
{{- if ne (toString .Values.enabled) "false" }}true{{ end }}
{{- end }}

{{/* Name of the StatefulSet, and so of the volumes. */}}
{{- define "klamm.name" -}}
{{- tpl (.Values.fullnameOverride | default "") . | default .Release.Name }}
{{- end }}

{{/* Number of nodes that vote in the quorum. */}}
{{- define "klamm.controllers" -}}
{{- int .Values.controllers | default (min 3 (int .Values.replicas)) }}
{{- end }}

{{- define "klamm.selector" -}}
app.kubernetes.io/name: klamm
app.kubernetes.io/instance: {{ include "klamm.name" . }}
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

{{/* Not empty if `config` has a key whose value may be a credential. */}}
{{- define "klamm.configIsSecret" -}}
{{- regexFind "password|passphrase|secret|jaas|credentials|keystore\\.key" (keys .Values.config | sortAlpha | join " " | lower) }}
{{- end }}
