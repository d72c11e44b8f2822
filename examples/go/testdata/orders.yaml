topics:
  orders:
    records: [{ value: apples }, { value: pears }]
groups:
  # The group has committed offset 1 of partition 0, so it has billed the apples.
  billing: { orders: { 0: 1 } }
