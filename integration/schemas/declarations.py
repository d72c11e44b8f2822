"""Reads the messages that klamm's sources declare with `schema!` and `shapes!`. Unknown syntax is an error."""

import re
from pathlib import Path

from schemas import ALL, NONE, Field, Message, version_range

ROOT = Path(__file__).resolve().parents[2]
NUMBERS = {"i8": "int8", "i16": "int16", "u16": "uint16", "i32": "int32", "i64": "int64", "f64": "float64"}
RUST_TYPES = NUMBERS | {"bool": "bool", "String": "string", "Bytes": "bytes", "Uuid": "uuid", "NodeId": "int32"}
SHAPE_TYPES = NUMBERS | {name: name for name in ("bool", "string", "bytes", "uuid")}
CONSTANTS = {"None": None, "true": True, "false": False, "i32::MIN": -(2**31), "i32::MAX": 2**31 - 1}
RUST_RANGE = r"(\d+)\.\.(?:=(\d+))?"


def read_sources():
    """Returns the Rust sources without comment lines, by path. The macro's definition and tests are left out."""
    paths = [*ROOT.glob("src/**/*.rs"), *ROOT.glob("crates/*/src/**/*.rs")]
    sources = {str(path.relative_to(ROOT)): re.sub(r"(?m)^ *//.*", "", path.read_text()) for path in sorted(paths)}
    del sources["crates/protocol/src/schema/mod.rs"], sources["crates/protocol/src/schema/tests.rs"]
    return sources


class Cursor:
    def __init__(self, path, text, position):
        self.path, self.text, self.position = path, text, position

    def take(self, pattern):
        found = re.compile(rf"\s*(?:{pattern})").match(self.text, self.position)
        if found:
            self.position = found.end()
        return found

    def expect(self, pattern):
        found = self.take(pattern)
        assert found, f"{self.path}: expected {pattern} at {self.text[self.position :][:80]!r}"
        return found

    def items(self, read, end):
        """Reads items, with optional commas between them, up to the pattern `end`."""
        items = []
        while not self.take(end):
            items.append(read(self))
            self.take(",")
        return tuple(items)


def invocations(sources, macro, read):
    """Yields the path and each item of every invocation of a macro."""
    for path, text in sources.items():
        if f"{macro}!" in text:
            for found in re.finditer(rf"\b{macro}!", text):
                cursor = Cursor(path, text, found.end())
                cursor.expect("{")
                yield from ((path, item) for item in cursor.items(read, "}"))


def rust_range(found):
    return range(int(found[1]), int(found[2]) + 1 if found[2] else ALL.stop) if found else NONE


def read_rust_field(cursor):
    name, option, vec, kind = cursor.expect(r"(?:r#)?(\w+): (Option<)?(Vec<)?(\w+)>*").groups()
    field = Field(name, RUST_TYPES.get(kind, "struct"), is_array=bool(vec), nullable=ALL if option else NONE)

    def read_property(cursor):
        if found := cursor.take(r"tag (\d+)"):
            field.tag = int(found[1])
        elif cursor.take("ignorable"):
            field.is_ignorable = True
        else:
            field.versions = rust_range(cursor.expect(RUST_RANGE))

    if cursor.take(r"\["):
        cursor.items(read_property, r"\]")
    field.default = field.empty()
    if found := cursor.take(r"= ([-\w:]+)"):
        field.default = CONSTANTS[found[1]] if found[1] in CONSTANTS else int(found[1], 0)
    return field, kind


def read_struct(cursor):
    name = cursor.expect(r"(?:#\[.*\]\s*)*(?:pub\S* )?struct (\w+)")[1]
    versions = rust_range(cursor.take(f", versions {RUST_RANGE}"))
    flexible = rust_range(cursor.take(f", flexible {RUST_RANGE}"))
    cursor.expect("{")
    typed = cursor.items(read_rust_field, "}")
    return Message(name, versions, flexible, tuple(field for field, _ in typed)), typed


def messages(sources):
    """Returns the structs of `schema!` that have versions, with their nested structs resolved."""
    declared = list(invocations(sources, "schema", read_struct))
    structs = {(path, struct.name): struct for path, (struct, _) in declared}
    unreached = {place for place, struct in structs.items() if not struct.versions}

    def place_of(name, path):
        if (path, name) in structs:
            return path, name
        found = re.search(rf"use (?:\w+::)*(\w+)::(?:{{[^}}]*)?\b{name}\b", sources[path])
        places = [place for place in structs if found and (Path(place[0]).stem, place[1]) == (found[1], name)]
        assert len(places) == 1, f"{path}: import {name} from the module that declares it"
        return places[0]

    for path, (_, typed) in declared:
        for field, kind in typed:
            if field.type == "struct":
                place = place_of(kind, path)
                field.fields = structs[place].fields
                unreached.discard(place)
    assert not unreached, f"structs that are part of no message: {unreached}"
    return [struct for _, (struct, _) in declared if struct.versions]


def read_shape_field(cursor):
    field = Field(cursor.expect(r"(\w+):")[1], "struct")
    if found := cursor.take(r"([\[{])(\?)?"):
        field.is_array, is_nullable = found[1] == "[", found[2]
        if element := cursor.take(r"(\w+)\]"):
            field.type = SHAPE_TYPES[element[1]]
        else:
            field.fields = cursor.items(read_shape_field, r"[\]}]")
    else:
        is_nullable, kind = cursor.expect(r"(n)?(\w+)").groups()
        field.type = SHAPE_TYPES[kind]
    field.nullable = ALL if is_nullable else NONE
    if found := cursor.take(r"\((.*?)\)"):
        field.versions = version_range(found[1])
    if found := cursor.take(r"tag (\d+)"):
        field.tag = int(found[1])
    return field


def read_shape(cursor):
    key, api, versions, flexible = cursor.expect(r"(\d+) (\w+) (\d+-\d+)(?: flexible (\d+\+))?:").groups()
    fields = cursor.items(read_shape_field, ";")
    return Message(f"{api}Request", version_range(versions), version_range(flexible or "none"), fields, int(key))


def shapes(sources):
    """Returns the requests as the guard knows them."""
    return [shape for _, shape in invocations(sources, "shapes", read_shape)]
