# Added to the manual's file with one service: a container for tools, and no fixed ports.
services:
  kafka:
    ports: !reset []
  tools:
    image: klamm
    command: [tail, -f, /dev/null]
    stop_signal: SIGKILL
