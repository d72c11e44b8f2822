# Values for a cluster with TLS, users and ACLs. docs/operate/kubernetes.md describes the Secrets.
replicas: 3
tls:
  secretName: kafka-tls
users:
  secretName: kafka-users
authorizer:
  enabled: true
  superUsers: ["User:admin"]
  allow:
    - "app: read orders*, write orders*, group app"
    - "prometheus: describe cluster"
networkPolicy:
  enabled: true
  admin:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
serviceMonitor:
  enabled: true
  basicAuth:
    username: { name: kafka-metrics, key: username }
    password: { name: kafka-metrics, key: password }
