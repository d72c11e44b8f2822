"""Driver of the Python helpers: see test_helpers.py."""

import signal
import sys
from typing import Any

import klamm


def main(kind: str, *settings: str) -> None:
    signal.signal(signal.SIGINT, lambda *_: None)
    options: dict[str, Any] = {}
    for setting in settings:
        form, _, text = setting.partition("=")
        name, _, value = text.partition("=")
        if form == "config":
            options.setdefault("config", {})[name] = value
        elif form == "topic":
            options.setdefault("topics", []).append(text)
        elif form == "map":
            options.setdefault("topics", {})[name] = int(value)
        elif form == "string":
            options["topics"] = text
        else:
            options[form] = int(text)
    kafka: Any = klamm.Lab().kafka(**options) if kind == "lab" else klamm.Broker(**options).start()
    print("ready", kafka.bootstrap_servers, flush=True)
    for line in sys.stdin:
        command, *values = line.split()
        getattr(kafka, command)(*(["orders", *values] if values else []))
        print("done", flush=True)


main(*sys.argv[1:])
