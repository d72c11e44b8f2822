apiVersion: v2
name: klamm
description: A Kafka-compatible broker, as one node or a cluster
type: application
version: 0.1.0
appVersion: 0.1.0
# The label with a pod's ordinal, which becomes the node id.
kubeVersion: ">=1.28.0-0"
