"""The JSON schemas in Apache Kafka's jars, from which Kafka generates the classes of its messages and records."""

import json
import os
import re
import zipfile
from dataclasses import dataclass
from pathlib import Path

ALL = range(2**15)
NONE = range(0)
EMPTY = {"bool": False, "string": "", "bytes": b"", "uuid": bytes(16), "struct": {}}


@dataclass
class Field:
    name: str
    # One of Kafka's primitive types, or "struct". For an array, this is the type of its elements.
    type: str
    is_array: bool = False
    fields: tuple[Field, ...] = ()
    versions: range = ALL
    nullable: range = NONE
    tag: int | None = None
    default: object = None
    is_ignorable: bool = False

    def empty(self):
        """Returns the default of a field that declares none."""
        return [] if self.is_array else EMPTY.get(self.type, 0)


@dataclass
class Message:
    name: str
    versions: range
    flexible: range
    fields: tuple[Field, ...]
    key: int | None = None


def version_range(text):
    """Parses `none`, `3`, `3+` or `3-5`."""
    if text == "none":
        return NONE
    first, plus, last = re.fullmatch(r"(\d+)(?:(\+)|-(\d+))?", text).groups()
    return range(int(first), ALL.stop if plus else int(last or first) + 1)


def read_field(source, structs):
    kind = source["type"].removeprefix("[]")
    is_struct = kind[0].isupper()
    members = (source.get("fields") or structs[kind]) if is_struct else []
    field = Field(
        name=re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", source["name"]).lower(),
        type="struct" if is_struct else {"records": "bytes"}.get(kind, kind),
        is_array=source["type"].startswith("[]"),
        fields=tuple(read_field(member, structs) for member in members),
        versions=version_range(source.get("versions") or source["taggedVersions"]),
        nullable=version_range(source.get("nullableVersions", "none")),
        tag=int(source["tag"]) if "tag" in source else None,
        is_ignorable=source.get("ignorable") in (True, "true"),
    )
    if field.tag is not None:
        assert version_range(source["taggedVersions"]).start <= field.versions.start, f"not always tagged: {source}"
    # Only the string "null" means null. Kafka's generator takes JSON's null for a missing default.
    default = str(source.get("default") or "")
    if default == "":
        field.default = field.empty()
    elif default != "null":
        parse = {"string": str, "bool": lambda text: text.lower() == "true", "float64": float}
        field.default = parse.get(kind, lambda text: int(text, 0))(default)
    return field


def read_message(text):
    source = json.loads(re.sub(r'("(?:\\.|[^"\\])*")|//.*', lambda found: found[1] or "", text))
    structs = {struct["name"]: struct["fields"] for struct in source.get("commonStructs", [])}
    return Message(
        name=source["name"],
        versions=version_range(source["validVersions"]),
        flexible=version_range(source.get("flexibleVersions", "none")),
        fields=tuple(read_field(field, structs) for field in source.get("fields", [])),
        key=source.get("apiKey"),
    )


def read_jars(folder, pattern):
    messages = []
    for path in Path(folder).glob(pattern):
        with zipfile.ZipFile(path) as jar:
            messages += [read_message(jar.read(name).decode()) for name in jar.namelist() if name.endswith(".json")]
    assert messages, f"no schemas in {folder}"
    return {message.name: message for message in messages}


CURRENT = read_jars(os.environ["PEER_JARS"], "kafka-*.jar")
KAFKA_3 = read_jars(os.environ["PEER_3_JARS"], "kafka-clients-*.jar")


def schema(name, version):
    """Returns the newest schema that has this version, or None. Only Kafka 3 has those that KIP-896 removed."""
    releases = (release[name] for release in (CURRENT, KAFKA_3) if name in release)
    return next((message for message in releases if version in message.versions), None)
