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
      containers:
        - name: klamm
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - /bin/sh
            - -c
            - |
              {{- .Files.Get "files/start.sh" | trim | nindent 14 }}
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
            {{- if $isCluster }}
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
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/kafka/data
            - name: config
              mountPath: /etc/klamm
            - name: quorum
              mountPath: /etc/klamm-quorum
            {{- $needsTemporary := true }}
            {{- range .Values.extraVolumeMounts }}
            {{- if eq (clean (toString .mountPath)) "/var/tmp" }}
            {{- $needsTemporary = false }}
            {{- end }}
            {{- end }}
            {{- if $needsTemporary }}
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
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
        {{- if $needsTemporary }}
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
