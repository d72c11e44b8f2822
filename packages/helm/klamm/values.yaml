# For the `condition` of a dependency. If false, the chart renders nothing.
enabled: true
# Name of the StatefulSet and the Services, in place of the release's; may be a template. It cannot be changed later.
fullnameOverride: ""

# Number of brokers: one, or at least three. It can be increased later.
replicas: 1
# Number of nodes, from the first, that are also controllers: 1, 3 or 5. It cannot be changed later, as the voters of
# the quorum are fixed. 0 means 1 for a single node, and otherwise 3.
controllers: 0
# Confirms that these nodes, which a lower `replicas` removes, no longer hold partitions.
removedNodes: []
# Pause between the nodes of a rolling restart. It must exceed the time for which the cluster's DNS caches answers.
minReadySeconds: 35
# A pod that starts is ready only once its replicas are in sync, so rolling restarts and drains wait for that.
waitForInSync: true

image:
  repository: klamm
  # Defaults to the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Broker configuration: the keys of Apache Kafka's server.properties. It is stored in a ConfigMap, or in a Secret if a
# key is about a credential. `advertised.listeners` may contain $(POD) and $(NAMESPACE). As in that file, a backslash
# is an escape character. Numbers above 2^53 need quotes.
# In production, add `klamm.cluster.auto.create: false` after the installation: empty volumes then found no new cluster.
config: {}
# `helm upgrade` first lets the new image check the new configuration in a Job, and changes nothing if that fails.
# A second Job checks that removedNodes have no replicas.
checkConfig: true

# Name of the listener on port 9092. Defaults to its security protocol.
listenerName: ""

# TLS on all listeners, from a Secret in cert-manager's layout. The certificate must be valid for
# RELEASE.NAMESPACE.svc and *.RELEASE-nodes.NAMESPACE.svc. Without users, nodes authenticate to controllers with it.
tls:
  secretName: ""
  # Entry with the private key and the certificates, which nodes reload when it is renewed. cert-manager writes it for
  # `additionalOutputFormats: [{type: CombinedPEM}]`. If empty, nodes read tls.key and tls.crt, but only at their start.
  keystoreKey: tls-combined.pem
  # Entry with the CAs of nodes and clients.
  caKey: ca.crt
  # Client certificates on port 9092: none, requested or required.
  clientAuth: none

# SASL (PLAIN and SCRAM) on all listeners. The Secret has two entries: `users` with one NAME:PASSWORD per line, and
# `node-secret`, the password of the nodes among themselves (at least 16 characters). Nodes read both at their start.
users:
  secretName: ""

# ACLs. Without users, superUsers must contain the subject of the nodes' certificate, such as User:CN=kafka.
authorizer:
  enabled: false
  superUsers: []
  # Rules in the syntax of --allow, such as "app: read orders-*, group app".
  allow: []

# A Confluent-compatible schema registry on every node, behind the Service. It has the TLS, users and ACLs of port 9092.
# Leave it off if another registry uses the topic _schemas.
schemaRegistry:
  enabled: false
  port: 8081

# Access from outside the cluster, on port 9094 of each node, with the security of port 9092.
external:
  enabled: false
  # Each node gets a Service of this type, LoadBalancer or NodePort, and another one serves as bootstrap address.
  type: LoadBalancer
  # Host that clients use for a node, in which $(NODE) is its number. With NodePort it defaults to the machine's address.
  host: ""
  # With NodePort: the port of the bootstrap Service. Node 0 has the next one, and so on.
  nodePort: 30094
  # For the Services. In the values, $(NODE) is the node's number, or `bootstrap`.
  annotations: {}
  # With LoadBalancer: the networks that may connect, such as 203.0.113.0/24.
  sourceRanges: []
  # Permits external access without both TLS and authentication.
  allowInsecure: false

# A CronJob that runs `klamm backup`. It has the nodes' extraVolumes, but not their variables.
backup:
  # s3://BUCKET/PREFIX, az://…, gs://…, or a directory in extraVolumeMounts. If empty, there is no CronJob.
  location: ""
  schedule: "*/15 * * * *"
  # Number of backups to keep; 0 keeps all.
  keep: 288
  # Bytes per second, such as 50M.
  throttle: ""
  # Secret with the object store's variables, such as AWS_ACCESS_KEY_ID. A restore gets them too, unless extraEnv has them.
  secretName: ""
  # Lets the backup and a restore use the role of the pod or its machine.
  instanceCredentials: false
  # Secret with the entry `client.properties`. By default the backup logs in as the nodes do.
  clientSecretName: ""
  # Defaults to those of a node.
  resources: {}

# Installs the cluster from a backup, from tiered storage, or from both: the arguments of `klamm restore`.
restore:
  location: ""
  # Defaults to the newest complete backup.
  id: ""
  remote: ""
  keepTopics: []

# Restricts incoming connections: only the nodes reach the controller port. The lists have the peers of a NetworkPolicy.
networkPolicy:
  enabled: false
  # Port 9092, and that of the schema registry. Defaults to the pods of this namespace.
  clients:
    - podSelector: {}
  # Port 9404, with metrics and denied requests.
  admin: []

# Additions to the container and the pod, in the syntax of Kubernetes.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
podLabels: {}
podAnnotations: {}
priorityClassName: ""

storage:
  size: 10Gi
  # Defaults to the cluster's default storage class.
  className: ""

# Scrapes /metrics with the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  # Required with users: {username: {name: SECRET, key: KEY}, password: {name: SECRET, key: KEY}}.
  basicAuth: {}
  # With tls.secretName, `ca` and `serverName` have defaults.
  tlsConfig: {}

resources:
  requests:
    cpu: 100m
    memory: 256Mi

nodeSelector: {}
tolerations: []
affinity: {}
