{{- if and (include "klamm.enabled" .) .Values.external.enabled }}
{{- $external := .Values.external }}
{{- $name := include "klamm.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $nodePorts := eq $external.type "NodePort" }}
{{- if not (or $nodePorts $external.host) }}
{{- fail "external.type=LoadBalancer needs external.host, such as kafka-$(NODE).example.com" }}
{{- end }}
{{- if and (not $nodePorts) (gt $replicas 1) (not (regexMatch `\$\((NODE|POD)\)` $external.host)) }}
{{- fail "each node has a load balancer of its own, so external.host must contain $(NODE)" }}
{{- end }}
{{- if and $nodePorts $external.sourceRanges }}
{{- fail "external.sourceRanges needs external.type=LoadBalancer" }}
{{- end }}
{{- /* -1 is the bootstrap Service, which reaches any ready node. */}}
{{- range $node := untilStep -1 $replicas 1 }}
{{- $suffix := lt $node 0 | ternary "bootstrap" (toString $node) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external-{{ $suffix }}
  labels:
    {{- include "klamm.labels" $ | nindent 4 }}
  {{- with $external.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ replace "$(NODE)" $suffix $value | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $external.type }}
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "klamm.selector" $ | nindent 4 }}
  {{- if ge $node 0 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $node }}
  # A node that is not ready may still lead partitions, as while it shuts down.
  publishNotReadyAddresses: true
  {{- end }}
  ports:
    - name: external
      port: 9094
      {{- if $nodePorts }}
      nodePort: {{ add $external.nodePort 1 $node }}
      {{- end }}
{{- end }}
{{- end }}
