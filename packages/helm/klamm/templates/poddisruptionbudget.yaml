{{- if and (include "klamm.enabled" .) (gt (int .Values.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "klamm.name" . }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
spec:
  # A partition needs two of its three replicas, and the quorum a majority.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "klamm.selector" . | nindent 6 }}
{{- end }}
