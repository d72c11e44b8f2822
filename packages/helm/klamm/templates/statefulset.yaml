{{- if include "klamm.enabled" . }}
{{- include "klamm.checks" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "klamm.name" . }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "klamm.name" . }}-nodes
  # The controllers wait for each other, so the nodes must start together.
  podManagementPolicy: Parallel
  {{- $isCluster := gt (int .Values.replicas) 1 }}
  {{- if $isCluster }}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "klamm.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "klamm.selector" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        # Another configuration restarts the nodes, one after the other.
        checksum/config: {{ include "klamm.files" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      # The variables of a service called `kafka` would be read as configuration.
      enableServiceLinks: false
      # A node hands its leaderships over before it stops.
      terminationGracePeriodSeconds: 90
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "klamm.selector" . | nindent 14 }}
      {{- if or .Values.restore.location .Values.restore.remote }}
      initContainers:
        - {{ include "klamm.restoreContainer" . | indent 10 | trim }}
      {{- end }}
      containers:
        - name: klamm
          command:
            - /bin/sh
            - -c
            - |
              {{- .Files.Get "files/start.sh" | trim | nindent 14 }}
          {{- include "klamm.container" . | nindent 10 }}
          {{- with .Values.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - name: kafka
              containerPort: 9092
            - name: controller
              containerPort: 9093
            - name: admin
              containerPort: 9404
            {{- if .Values.schemaRegistry.enabled }}
            - name: schema-registry
              containerPort: {{ int .Values.schemaRegistry.port }}
            {{- end }}
            {{- if .Values.external.enabled }}
            - name: external
              containerPort: 9094
            {{- end }}
          {{- if and $isCluster .Values.waitForInSync }}
          # Only a start waits for the replicas: a running node that falls behind stays in the Services.
          startupProbe:
            httpGet:
              path: /readyz?include=in-sync&exclude=disk-space
              port: admin
            periodSeconds: 5
            # No limit in practice, as a restart would not speed up the copying.
            failureThreshold: 1000000
          {{- end }}
          readinessProbe:
            httpGet:
              # A node with a full disk stays in the Services: it serves reads, and the deletions that free it.
              path: /readyz?exclude=disk-space
              port: admin
            periodSeconds: 5
          livenessProbe:
            httpGet:
              path: /healthz
              port: admin
            # In a cluster, the command first waits up to 35 seconds for DNS.
            initialDelaySeconds: {{ $isCluster | ternary 45 10 }}
            failureThreshold: 6
      volumes:
        - name: config
          {{- if include "klamm.configIsSecret" . }}
          secret:
            secretName: {{ include "klamm.name" . }}-config
            defaultMode: 288
          {{- else }}
          configMap:
            name: {{ include "klamm.name" . }}
          {{- end }}
        - name: quorum
          configMap:
            name: {{ include "klamm.name" . }}-quorum
        {{- if include "klamm.needsTemporary" . }}
        - name: klamm-temporary
          emptyDir: {}
        {{- end }}
        {{- range $kind := list "tls" "users" }}
        {{- with (get $.Values $kind).secretName }}
        - name: {{ $kind }}
          secret:
            secretName: {{ . | quote }}
            # 0440: the nodes read the files through fsGroup.
            defaultMode: 288
        {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
{{- end }}
