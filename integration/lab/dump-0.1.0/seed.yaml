topics:
  "007":
    partitions: 2
    config:
      "retention.ms": "-1"
    records: "007.jsonl"
  "empty":
    partitions: 3
groups:
  "01":
    "007": { 0: 2, 1: 0 }
