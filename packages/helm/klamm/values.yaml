# Number of nodes, each broker and controller. It cannot be changed later: the voters of the quorum are fixed.
replicas: 1

image:
  repository: klamm
  # Defaults to the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Broker configuration: the keys of Apache Kafka's server.properties. It is stored in a ConfigMap, so pass secrets
# through extraEnv or extraVolumes. `advertised.listeners` may contain $(POD) and $(NAMESPACE).
config: {}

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

# Restricts incoming connections: only the nodes reach the controller port. The lists have the peers of a NetworkPolicy.
networkPolicy:
  enabled: false
  # Port 9092. Defaults to the pods of this namespace.
  clients:
    - podSelector: {}
  # Port 9404, with metrics and denied requests.
  admin: []

# Additions to the container and the pod, in the syntax of Kubernetes.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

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
