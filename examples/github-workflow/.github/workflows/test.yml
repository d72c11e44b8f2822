name: Test
on: [push, pull_request]
permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      # The broker is ready when this step ends, and stops with the job.
      - id: kafka
        uses: OWNER/klamm/packages/action@v0.1.0
        with:
          topics: "orders:3"
      - run: pip install confluent-kafka==2.17.0 pytest==9.2.0
      - run: pytest
        env:
          BOOTSTRAP_SERVERS: ${{ steps.kafka.outputs.bootstrap-servers }}
      - name: Show the broker's log
        if: failure() && steps.kafka.outcome == 'success'
        run: cat "$LOG"
        env:
          LOG: ${{ steps.kafka.outputs.log }}
