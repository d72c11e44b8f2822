"""A client that encodes and decodes by Kafka's schemas alone. Structs are dictionaries."""

import io
import socket
import struct

from schemas import CURRENT, KAFKA_3, schema

FORMATS = {
    "bool": "?",
    "int8": "b",
    "int16": "h",
    "uint16": "H",
    "int32": "i",
    "int64": "q",
    "float64": "d",
    "uuid": "16s",
}


def uvarint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + uvarint(number >> 7)


def has_marker(field):
    """True for a struct that follows a byte which tells whether it is null. Elements of arrays are never null."""
    return bool(field.nullable) and not field.is_array


def length_format(field, is_array):
    return ">h" if field.type == "string" and not is_array else ">i"


class Writer:
    """Leaves out the fields that its version lacks, so that one dictionary serves all versions."""

    def __init__(self, version, is_flexible):
        self.version, self.is_flexible = version, is_flexible

    def struct(self, fields, values):
        present = [field for field in fields if self.version in field.versions]
        assert all(field.tag is None for field in present if field.name in values), "tagged fields are not written"
        body = (self.value(f, values.get(f.name, f.default), f.is_array) for f in present if f.tag is None)
        return b"".join(body) + b"\0" * self.is_flexible

    def value(self, field, value, is_array):
        if not is_array and field.type in FORMATS:
            return struct.pack(">" + FORMATS[field.type], value)
        if not is_array and field.type == "struct":
            return b"\xff" if value is None else b"\1" * has_marker(field) + self.struct(field.fields, value)
        value = value.encode() if isinstance(value, str) else value
        length = -1 if value is None else len(value)
        prefix = uvarint(length + 1) if self.is_flexible else struct.pack(length_format(field, is_array), length)
        if is_array:
            value = b"".join(self.value(field, element, False) for element in value or [])
        return prefix + (value or b"")


class Reader:
    """Returns only the fields that its version has."""

    def __init__(self, data, version, is_flexible):
        self.data, self.version, self.is_flexible = io.BytesIO(data), version, is_flexible

    def unpack(self, layout):
        return struct.unpack(layout, self.data.read(struct.calcsize(layout)))[0]

    def uvarint(self):
        byte = self.unpack("B")
        return byte if byte < 128 else byte & 127 | self.uvarint() << 7

    def struct(self, fields):
        present = [field for field in fields if self.version in field.versions]
        values = {f.name: self.value(f, f.is_array) if f.tag is None else f.default for f in present}
        for _ in range(self.uvarint() if self.is_flexible else 0):
            tag, data = self.uvarint(), self.data.read(self.uvarint())
            values |= {f.name: Reader(data, self.version, True).value(f, f.is_array) for f in present if f.tag == tag}
        return values

    def value(self, field, is_array):
        if not is_array and field.type in FORMATS:
            return self.unpack(">" + FORMATS[field.type])
        if not is_array and field.type == "struct":
            return None if has_marker(field) and self.unpack("b") <= 0 else self.struct(field.fields)
        length = self.uvarint() - 1 if self.is_flexible else self.unpack(length_format(field, is_array))
        if length < 0:
            assert self.version in field.nullable, f"{field.name} is null in version {self.version}"
            return None
        if is_array:
            return [self.value(field, False) for _ in range(length)]
        data = self.unpack(f"{length}s")
        return data.decode() if field.type == "string" else data


def check_names(message, values):
    """Refuses a field that no version has, as it would be ignored silently."""

    def check(fields, value):
        if isinstance(value, list):
            for element in value:
                check(fields, element)
        elif isinstance(value, dict):
            for name, member in value.items():
                named = [field for field in fields if field.name == name]
                assert named, f"{message} has no field {name}"
                check([child for field in named for child in field.fields], member)

    check([field for release in (CURRENT, KAFKA_3) if message in release for field in release[message].fields], values)


class Connection:
    def __init__(self, address):
        with socket.create_connection(tuple(address.rsplit(":", 1)), timeout=60) as connection:
            # The socket stays open until this stream is closed.
            self.stream = connection.makefile("rwb")

    def close(self):
        self.stream.close()

    def exchange(self, api, version, values):
        request, response = schema(f"{api}Request", version), schema(f"{api}Response", version)
        check_names(request.name, values)
        is_flexible = version in request.flexible
        frame = struct.pack(">hhih4s", request.key, version, 0, 4, b"test") + b"\0" * is_flexible
        frame += Writer(version, is_flexible).struct(request.fields, values)
        self.stream.write(struct.pack(">i", len(frame)) + frame)
        self.stream.flush()

        size = self.stream.read(4)
        assert size, f"{api} v{version}: the broker closed the connection after {values}"
        reader = Reader(self.stream.read(int.from_bytes(size, "big")), version, is_flexible)
        assert reader.unpack(">i") == 0, "the correlation id"
        # The header ends with tagged fields, except for ApiVersions.
        if api != "ApiVersions":
            reader.struct(())
        answer = reader.struct(response.fields)
        assert not reader.data.read(), f"{api} v{version}: bytes after the response"
        return answer


def batch(timestamp, offset=0, producer_id=-1, producer_epoch=-1):
    """Returns a batch of one record in leader epoch 0. With a producer, it is the first of a transaction."""
    attributes, sequence = (0, -1) if producer_id < 0 else (0x10, 0)
    body = struct.pack(">hiqqqhii", attributes, 0, timestamp, timestamp, producer_id, producer_epoch, sequence, 1)
    body += b"\x18\0\0\0\2k\2v\2\2h\2w"
    crc = 0xFFFFFFFF
    for byte in body:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return struct.pack(">qiibI", offset, len(body) + 9, 0, 2, crc ^ 0xFFFFFFFF) + body
