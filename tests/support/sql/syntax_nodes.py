"""Writes frontends/sql/syntax/pg_nodes.pyi, the types of the syntax trees, from the installed parser.

    python -m tests.support.sql.syntax_nodes

pgparse contains libpg_query, which describes every node for protobuf-c: its fields, their types, and the values of
enumerations. These descriptors spell fields in snake case, whereas the trees spell them as PostgreSQL does. That
spelling is taken from the strings with which libpg_query writes JSON.
"""

from __future__ import annotations

import keyword
import re
from collections import defaultdict
from ctypes import CDLL, POINTER, Structure, c_char_p, c_int, c_size_t, c_uint, c_void_p
from functools import cache
from pathlib import Path

import pgparse

STUB = Path(__file__).resolve().parents[3] / "frontends/sql/syntax/pg_nodes.pyi"
_HEADER = '''"""The nodes of SQL's syntax trees, for type checking only. PostgreSQL's parsenodes.h explains them.

Made by `python -m tests.support.sql.syntax_nodes` from the installed parser. Do not edit.

A `Node` has one key, its kind, which leads to the fields of that kind: {"ColumnRef": {"fields": [...], "location": 7}}.
A field that can hold only one kind holds those fields directly. Fields that are zero, false or empty are left out.
"""

from typing import Literal, TypeAlias

from typing_extensions import TypedDict
'''
_COLUMNS = 120
_REPEATED = 2  # a ProtobufCLabel
_FLOAT, _DOUBLE, _BOOL, _ENUM, _STRING, _MESSAGE = 10, 11, 12, 13, 14, 16  # of ProtobufCType; lower ones are integers
_SCALARS = {_FLOAT: "float", _DOUBLE: "float", _BOOL: "bool", _STRING: "str"}
# The keys that the strings do not tell: other nodes have the same name in camel case, or protobuf has another name.
_KEYS = {
    ("Constraint", "access_method"): "access_method",
    ("Constraint", "where_clause"): "where_clause",
    ("CreateForeignTableStmt", "base_stmt"): "base",
    ("PartitionBoundSpec", "is_default"): "is_default",
    ("Query", "has_target_srfs"): "hasTargetSRFs",
    ("RangeTblEntry", "values_lists"): "values_lists",
}
_CHANGE = "ChangeStmt: TypeAlias = InsertStmt | UpdateStmt | DeleteStmt | MergeStmt\n"


class _Field(Structure):
    """ProtobufCFieldDescriptor"""

    _fields_ = (
        ("name", c_char_p),
        ("id", c_uint),
        ("label", c_int),
        ("type", c_int),
        ("offsets", c_uint * 2),
        ("descriptor", c_void_p),
        ("default_value", c_void_p),
        ("flags", c_uint * 2),
        ("reserved", c_void_p * 2),
    )


class _Message(Structure):
    """The beginning of ProtobufCMessageDescriptor."""

    _fields_ = (
        ("magic", c_uint),
        ("names", c_char_p * 4),
        ("size", c_size_t),
        ("count", c_uint),
        ("fields", POINTER(_Field)),
    )


class _Value(Structure):
    """ProtobufCEnumValue"""

    _fields_ = (("name", c_char_p), ("c_name", c_char_p), ("number", c_int))


class _Enum(Structure):
    """The beginning of ProtobufCEnumDescriptor."""

    _fields_ = (("magic", c_uint), ("names", c_char_p * 4), ("count", c_uint), ("values", POINTER(_Value)))


def stub() -> str:
    """Returns the text of the stub."""
    node = _Message.in_dll(CDLL(pgparse.__file__), "pg_query__node__descriptor")
    kinds = {_name(kind): kind for kind in (_Message.from_address(field.descriptor) for field in _fields(node))}
    enums = {
        _name(enum): enum
        for kind in kinds.values()
        for enum in (_Enum.from_address(field.descriptor) for field in _fields(kind) if field.type == _ENUM)
    }
    parts = [_HEADER, _typed_dict("Node", {name: name for name in sorted(kinds)})]
    for name, kind in sorted(kinds.items()):
        parts.append(_typed_dict(name, {_key(name, field.name.decode()): _type(field) for field in _fields(kind)}))
    parts.append(_CHANGE + "".join(_literal(name, enum) for name, enum in sorted(enums.items())))
    return "\n".join(parts)


def _name(descriptor: _Message | _Enum) -> str:
    return descriptor.names[0].decode().removeprefix("pg_query.")


def _fields(message: _Message) -> list[_Field]:
    """Leaves out `xpr`, the header of an expression, which no tree has."""
    return [field for field in message.fields[: message.count] if field.name != b"xpr"]


def _type(field: _Field) -> str:
    if field.type in (_MESSAGE, _ENUM):
        name = _name((_Message if field.type == _MESSAGE else _Enum).from_address(field.descriptor))
    else:
        name = _SCALARS.get(field.type, "int")
    return f"list[{name}]" if field.label == _REPEATED else name


@cache
def _spellings() -> dict[str, set[str]]:
    """Returns the keys that libpg_query writes into JSON, by their names in snake case."""
    spellings = defaultdict(set)
    for key in map(bytes.decode, re.findall(rb'"(\w+)":', Path(pgparse.__file__).read_bytes())):
        if not key[0].isupper():  # which is a kind
            spellings[re.sub(r"(?<=[a-z\d])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", "_", key).lower()].add(key)
    return spellings


def _key(kind: str, field: str) -> str:
    """Returns the key that a field of the descriptor has in a tree."""
    if (kind, field) in _KEYS:
        return _KEYS[kind, field]
    (key,) = _spellings()[field] - {field} or _spellings()[field]
    return key


def _typed_dict(name: str, fields: dict[str, str]) -> str:
    """Being closed lets mypy see that `"misspelt" in node` is never true, and `node.get("misspelt")` always None."""
    if name == "Node" or any(map(keyword.iskeyword, fields)):  # the syntax of a class cannot have these keys
        items = "".join(f'        "{key}": {type_},\n' for key, type_ in fields.items())
        return f'{name} = TypedDict(\n    "{name}",\n    {{\n{items}    }},\n    total=False,\n    closed=True,\n)\n'
    body = "".join(f"\n    {key}: {type_}" for key, type_ in fields.items()) or "\n    pass"
    return f"class {name}(TypedDict, total=False, closed=True):{body}\n"


def _literal(name: str, enum: _Enum) -> str:
    """Leaves out the value 0, which only protobuf has."""
    values = [f'"{value.name.decode()}"' for value in enum.values[: enum.count] if value.number]
    line = f"{name}: TypeAlias = Literal[{', '.join(values)}]"
    if len(line) <= _COLUMNS:
        return f"{line}\n"
    return f"{name}: TypeAlias = Literal[\n" + "".join(f"    {value},\n" for value in values) + "]\n"


if __name__ == "__main__":
    STUB.write_text(stub())
