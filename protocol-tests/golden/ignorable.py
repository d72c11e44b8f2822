"""Lists the fields that Apache Kafka drops in a version that lacks them, from the schemas in its jar.

python3 ignorable.py kafka-clients-4.4.0.jar > ignorable.txt
"""

import json
import re
import sys
from collections.abc import Iterator
from typing import Any
from zipfile import ZipFile


def snake(name: str) -> str:
    return re.sub("(?<!^)(?=[A-Z])", "_", name).lower()


def ignorable(struct: dict[str, Any]) -> Iterator[str]:
    for field in struct.get("fields", []):
        if field.get("ignorable") in (True, "true"):
            yield snake(field["name"])
        yield from ignorable(field)
    for common in struct.get("commonStructs", []):
        yield from ignorable(common)


with ZipFile(sys.argv[1]) as jar:
    for path in sorted(jar.namelist()):
        if api := re.fullmatch(r"common/message/(\w+)(Request|Response)\.json", path):
            schema = json.loads(re.sub(r"(?m)^\s*//.*", "", jar.read(path).decode()), strict=False)
            for found in sorted(set(ignorable(schema))):
                print(snake(api[1]), api[2].lower(), found)
