{{- if and (include "klamm.enabled" .) .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "klamm.name" . }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "klamm.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Only the nodes reach the controller port.
    - from:
        - podSelector:
            matchLabels:
              {{- include "klamm.selector" . | nindent 14 }}
    {{- if .Values.backup.location }}
    - ports:
        - port: kafka
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: klamm-backup
              app.kubernetes.io/instance: {{ include "klamm.name" . }}
    {{- end }}
    {{- if and .Values.checkConfig (gt (int .Values.replicas) (include "klamm.controllers" . | int)) }}
    # The Job that precedes a scale-down runs while this policy is still in place.
    - ports:
        - port: kafka
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: klamm-check
              app.kubernetes.io/instance: {{ include "klamm.name" . }}
    {{- end }}
    # A rule without peers admits everybody, so an empty list gets no rule.
    {{- range $port, $peers := dict "kafka" .Values.networkPolicy.clients "admin" .Values.networkPolicy.admin }}
    {{- with $peers }}
    - ports:
        - port: {{ $port }}
        {{- if and (eq $port "kafka") $.Values.schemaRegistry.enabled }}
        - port: schema-registry
        {{- end }}
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- end }}
    {{- if .Values.external.enabled }}
    # Load balancers and node ports replace the client's address, so peers cannot be told apart here.
    - ports:
        - port: external
    {{- end }}
{{- end }}
