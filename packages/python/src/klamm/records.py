"""Records, and their form in the lab's HTTP interface."""

import base64
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Record:
    """A record in a topic. Its timestamp is in milliseconds since 1970."""

    partition: int
    offset: int
    timestamp: int
    key: bytes | None
    value: bytes | None
    headers: list[tuple[str, bytes | None]]


def encode(data: object) -> object:
    """A key, value or header as JSON. Only strings stay as they are: a dict must not be taken for an encoding."""
    if data is None or isinstance(data, str):
        return data
    if isinstance(data, (bytes, bytearray, memoryview)):
        return {"base64": base64.b64encode(data).decode()}
    return {"json": data}


def _decode(data: str | dict[str, str] | None) -> bytes | None:
    if data is None:
        return None
    return data.encode() if isinstance(data, str) else base64.b64decode(data["base64"])


def parse(line: dict[str, Any]) -> Record:
    """A record from its JSON."""
    headers = [(name, _decode(value)) for name, value in line.get("headers", [])]
    key, value = _decode(line["key"]), _decode(line["value"])
    return Record(line["partition"], line["offset"], line["time"], key, value, headers)
