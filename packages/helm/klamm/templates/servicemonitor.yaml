{{- if and (include "klamm.enabled" .) .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "klamm.name" . }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "klamm.selector" . | nindent 6 }}
  endpoints:
    - port: admin
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with .Values.serviceMonitor.basicAuth }}
      basicAuth:
        {{- toYaml . | nindent 8 }}
      {{- else }}
      {{- if .Values.users.secretName }}
      {{- fail "with users.secretName, /metrics needs a password: set serviceMonitor.basicAuth" }}
      {{- end }}
      {{- end }}
      {{- $tls := deepCopy .Values.serviceMonitor.tlsConfig }}
      {{- with .Values.tls.secretName }}
      {{- /* Prometheus connects to the addresses of the pods, which no certificate has. */}}
      {{- $tls = merge $tls (dict "serverName" (printf "%s.%s.svc" (include "klamm.name" $) $.Release.Namespace)) }}
      {{- if not (or $tls.ca $tls.caFile) }}
      {{- $_ := set $tls "ca" (dict "secret" (dict "name" . "key" $.Values.tls.caKey)) }}
      {{- end }}
      {{- end }}
      {{- with $tls }}
      scheme: https
      tlsConfig:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
