"""Objects of the catalog as bytes and back, plans and values included.

    Column(id=1, name="a", type=INT)   <->   msgpack of ["Column", {"id": 1, "name": "a", "type": ["Type", {...}]}]

Every MessagePack array begins with a tag: "t" for a tuple, "l" for a list, the name of a class, or the kind of a value
for which MessagePack has no form. A class is a struct or an enum of objects.py, plan.py ("plan.Column") or
query/types. The table of classes is closed, so bytes can create nothing else. Fields are stored by name. A field that
equals its default is left out: older bytes give a field that was added later its default. Therefore the default of a
field must never change.

Writing and reading both check each field against its annotation. So nothing is written that could not be read again,
and everything read has the types that the rest of core relies on.
"""

from __future__ import annotations

import datetime
import types
import typing
from collections.abc import Callable, Collection
from decimal import Decimal, InvalidOperation
from enum import Enum
from functools import cache, lru_cache, partial
from itertools import repeat
from typing import TYPE_CHECKING, Any, TypeVar, cast

from msgspec import NODEFAULT, Raw, Struct, msgpack
from msgspec.structs import FieldInfo, fields

from phantomdb.core.errors import CorruptionError, InvalidArgument
from phantomdb.query import types as data_types
from phantomdb.query import values
from phantomdb.query.catalog import objects, resolved
from phantomdb.query.errors import StatementTooComplex
from phantomdb.query.plans import plan
from phantomdb.query.plans.set_calls import as_stored, from_stored
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.values import Interval, Type, is_uuid

if TYPE_CHECKING:
    from uuid import UUID

T = TypeVar("T")
Check = Callable[[object], bool]

# How deeply containers may nest; an expression takes two levels. Python's own limit is a thousand calls.
MAX_DEPTH = 400

_REQUIRED = object()  # marks a field that has no default
_PLAIN = frozenset({type(None), bool, float, str, bytes})
_WHOLE = _PLAIN | {int}  # types whose values need no decoding
_INT_MIN, _INT_MAX = -(1 << 63), (1 << 64) - 1  # the range of MessagePack's integers
_MODULES = ((objects, ""), (data_types, ""), (plan, "plan."), (resolved, "resolved."))
# Fields that storage.py keeps in another row, or that only a running statement has.
STORED_APART = ("resolved", "base_domain", "is_first_fill")
_OF_TABLES = frozenset({objects.Column, objects.Index, objects.Check, objects.ForeignKey, objects.Trigger})
_DEPTH_IN_TABLES = MAX_DEPTH - 2  # that is left for an item of a tuple in a table
_encoded_parts: Bounded[int, tuple[object, Raw]] = Bounded(5000)  # a table has those of all its partitions


class _StoredType(Struct):
    """The attributes of a Type that are stored. They tell its name in the way that every release reads."""

    kind: data_types.Kind
    bits: int = 0
    precision: int | None = None
    scale: int | None = None
    length: int | None = None
    is_padded: bool = False
    element: Type | None = None
    parts: tuple[Type, ...] = ()
    enumeration: data_types.Enumeration | None = None
    form: str = ""
    composite: data_types.Composite | None = None
    alias: str = ""
    collation: data_types.Collation | None = None
    user_ranges: tuple[data_types.UserRange, ...] = ()


class _Shape(Struct, frozen=True):
    """How instances of a struct are written and read."""

    tag: str
    make: Callable[..., object]
    fields: tuple[tuple[str, Check, object], ...]  # name, check, default
    checks: dict[str, Check]
    required: frozenset[str]  # those without a default


# Types that MessagePack lacks: the tag, the items that follow it, and the function that reads them back.
_SCALARS: dict[type, tuple[str, Callable[[Any], Collection[object]], Callable[..., object]]] = {
    Decimal: ("decimal", lambda value: [str(value)], Decimal),
    datetime.date: ("date", lambda value: [value.isoformat()], datetime.date.fromisoformat),
    datetime.time: ("time", lambda value: [value.isoformat()], datetime.time.fromisoformat),
    datetime.datetime: ("timestamp", lambda value: [value.isoformat()], datetime.datetime.fromisoformat),
    Interval: ("interval", tuple, lambda *parts: Interval(*(cast("int", _unpack(part, 1)) for part in parts))),
    values.JsonNull: ("json null", lambda _: (), lambda: values.JSON_NULL),
    int: ("int", lambda value: [format(value, "x")], lambda text: int(text, 16)),
}


def _read_uuid(data: bytes) -> object:
    from uuid import UUID

    return UUID(bytes=data)


def _read_infinite(has_clock: bool, has_zone: bool, sign: int) -> object:
    from phantomdb.query.values.infinite import infinite

    return infinite(has_clock, has_zone, sign)


_SCALAR_READERS: dict[str, Callable[..., object]] = {
    "uuid": _read_uuid,
    "infinite": _read_infinite,
    **{tag: read for tag, _, read in _SCALARS.values()},
}


def encode(value: object) -> bytes:
    """The bytes of a catalog object, expression, plan or value. Raises InvalidArgument if the catalog cannot hold its
    type, or that of something in it. Raises StatementTooComplex if it is nested too deeply."""
    try:
        return msgpack.encode(_tagged(value, MAX_DEPTH))
    except RecursionError:
        raise StatementTooComplex from None
    except UnicodeEncodeError:
        raise InvalidArgument("a text in the catalog is not valid Unicode: it has half a surrogate pair") from None


def decode(data: bytes, kind: type[T]) -> T:
    """The object of class `kind` that `encode` turned into these bytes. Raises CorruptionError if they do not hold
    one."""
    try:
        value = _unpack(_parsed(data), MAX_DEPTH)
    except (ValueError, TypeError, InvalidOperation, OverflowError) as error:  # includes errors of msgspec and UTF-8
        raise CorruptionError(f"a row of the catalog cannot be read: {error}") from error
    if not isinstance(value, kind):
        raise CorruptionError(f"a row of the catalog is a {type(value).__name__}, not a {kind.__name__}")
    return value


# -------------------------------------------------------------------- writing


def _tagged(value: object, depth: int) -> object:
    """`value` in the types that MessagePack has."""
    kind = type(value)
    if kind in _PLAIN or (kind is int and _INT_MIN <= cast("int", value) <= _INT_MAX):
        return value
    if depth == 0:
        raise StatementTooComplex
    if type(value) is Type and not (value.element or value.parts or value.user_type):
        return _encoded_type(value, value.name)
    if type(value) is tuple or type(value) is list:
        return _tagged_items("t" if kind is tuple else "l", value, depth - 1)
    if kind is dict:
        mapping: dict[object, object] = {}
        for key, item in cast("dict[object, object]", value).items():
            if type(key) not in (str, int):
                raise InvalidArgument(f"the catalog cannot hold a key of type {type(key).__name__}")
            mapping[key] = _tagged(item, depth - 1)
        return mapping
    if type(value) is plan.ProjectSet:
        return _tagged(as_stored(value), depth)
    if kind is resolved.Resolved:
        return _encoded_part(value, depth)
    if cached := _tags().get(kind):
        return _tagged_fields(value, _shape(cached), depth - 1)
    if scalar := _SCALARS.get(kind):
        return _tagged_items(scalar[0], scalar[1](value), depth)
    if isinstance(value, Enum) and kind.__name__ in _enums():
        return _tagged_items(kind.__name__, (value.value,), depth)
    if isinstance(value, datetime.date) and hasattr(value, "infinity"):
        return _tagged_items("infinite", cast("Any", value.__reduce__())[1], depth)
    if is_uuid(value):
        return _tagged_items("uuid", (cast("UUID", value).bytes,), depth)
    raise InvalidArgument(f"the catalog cannot hold a {kind.__name__}")


@lru_cache(256)
def _encoded_type(value: Type, _name: str) -> Raw:
    """Cached, because most columns have one of a few types."""
    return Raw(msgpack.encode(_tagged_fields(value, _shape("Type"), MAX_DEPTH)))


def _encoded_part(part: object, depth: int) -> Raw:
    """Cached by identity, because a change of a table leaves most of its parts as they are."""
    if (known := _encoded_parts.get(id(part))) is None:
        data = Raw(msgpack.encode(_tagged_fields(part, _shape(_tags()[type(part)]), depth - 1)))
        known = _encoded_parts.put(id(part), (part, data))  # which keeps the id from being used again
    return known[1]


def _tagged_items(tag: str, items: Collection[object], depth: int) -> list[object]:
    tagged: list[object] = [tag]
    kinds = set(map(type, items))
    if kinds == {int} and min(numbers := cast("Collection[int]", items)) >= _INT_MIN and max(numbers) <= _INT_MAX:
        return [tag, *items]
    if depth == _DEPTH_IN_TABLES and kinds <= _OF_TABLES:
        return [tag, *map(_encoded_part, items, repeat(depth))]
    for item in items:  # not a comprehension: it would add a call to each level
        tagged.append(_tagged(item, depth))
    return tagged


def _tagged_fields(value: object, shape: _Shape, depth: int) -> list[object]:
    stored: dict[str, object] = {}
    for name, check, default in shape.fields:
        item = getattr(value, name)
        if item is default:
            continue
        if not check(item):
            raise InvalidArgument(f"{shape.tag}.{name} cannot be a {type(item).__name__}, or contains an invalid value")
        if type(item) is not type(default) or item != default:
            stored[name] = item if type(item) in _PLAIN else _tagged(item, depth)  # most are plain
    return [shape.tag, stored]


# -------------------------------------------------------------------- reading


def _parsed(data: bytes) -> object:
    try:
        # The first pass allocates nothing, and refuses lengths that the bytes do not bear out.
        return msgpack.decode(msgpack.decode(data, type=Raw))
    except RecursionError:
        raise ValueError("nested too deeply") from None


def _unpack(item: Any, depth: int) -> Any:
    kind = type(item)
    if kind in _WHOLE:
        return item
    if depth == 0:
        raise ValueError("nested too deeply")
    if kind is list and item:
        return _reader(item[0])(item, depth - 1)
    if kind is not dict:
        raise ValueError(f"a {kind.__name__} without a tag")
    mapping: dict[object, object] = {}
    for key, value in item.items():
        if type(key) not in (str, int):
            raise ValueError(f"a key of type {type(key).__name__}")
        mapping[key] = _unpack(value, depth - 1)
    return mapping


@cache
def _reader(tag: object) -> Callable[[list[Any], int], object]:
    """The function that turns an array with this tag into a value; its second argument is how deeply the items may
    nest."""
    if tag == "t" or tag == "l":
        return partial(_unpack_items, tuple if tag == "t" else list)
    if type(tag) is not str:
        raise ValueError("a tag that is not a text")
    if tag in _classes():
        return partial(_unpack_fields, _shape(tag))
    if tag in _enums():
        return partial(_unpack_member, _enums()[tag], {})
    if tag in _SCALAR_READERS:
        return lambda item, _depth: _SCALAR_READERS[tag](*item[1:])
    raise ValueError(f"unknown class {tag!r}")


def _unpack_items(kind: type[tuple[object, ...] | list[object]], packed: list[Any], depth: int) -> object:
    items: list[object] = []
    for value in packed:  # not a comprehension: it would add a call to each level
        items.append(value if type(value) in _WHOLE else _unpack(value, depth))
    del items[0]
    return items if kind is list else tuple(items)


def _unpack_member(
    kind: Callable[[object], object], cached: dict[object, object], packed: list[Any], _depth: int
) -> object:
    _, value = packed
    member = cached.get(value)
    if member is None:
        member = cached[value] = kind(value)
    return member


def _unpack_fields(shape: _Shape, packed: list[Any], depth: int) -> object:
    _, stored = packed
    if type(stored) is not dict:
        raise ValueError(f"{shape.tag} without fields")
    fields: dict[str, object] = {}
    checks = shape.checks
    for name, item in stored.items():
        check = checks.get(name)
        if check is None:
            raise ValueError(f"{shape.tag} has an unknown field {name!r}")
        value = fields[name] = item if type(item) in _WHOLE else _unpack(item, depth)
        if not check(value):
            raise ValueError(f"{shape.tag}.{name} is a {type(value).__name__}")
    if not shape.required <= fields.keys():
        raise ValueError(f"{shape.tag} has no {min(shape.required - fields.keys())}")
    made = shape.make(**fields)
    return from_stored(made) if type(made) is plan.Join else made


# -------------------------------------------------------------------- the classes


def prepare_classes() -> None:
    """Reads the annotations of all classes now, rather than at the first use of each."""
    for tag in _classes():
        _shape(tag)


@cache
def _classes() -> dict[str, type[Struct]]:
    """By tag."""
    return {
        prefix + kind.__name__: kind
        for module, prefix in _MODULES
        for kind in vars(module).values()
        if isinstance(kind, type) and kind.__module__ == module.__name__ and issubclass(kind, Struct)
    }


@cache
def _tags() -> dict[type, str]:
    return {kind: tag for tag, kind in _classes().items()}


@cache
def _shape(tag: str) -> _Shape:
    kind = _classes()[tag]
    declared = [field for field in fields(_StoredType if kind is Type else kind) if field.name not in STORED_APART]
    checks = {field.name: _check_of(field.type) for field in declared}
    defaults = {field.name: _default_of(field) for field in declared}
    return _Shape(
        tag,
        kind,
        tuple((name, checks[name], defaults[name]) for name in checks),
        checks,
        frozenset(name for name, default in defaults.items() if default is _REQUIRED),
    )


@cache
def _enums() -> dict[str, Callable[[object], object]]:
    return {
        kind.__name__: kind
        for module, _ in _MODULES
        for kind in vars(module).values()
        if isinstance(kind, type) and issubclass(kind, Enum) and kind.__module__ == module.__name__
    }


def _default_of(field: FieldInfo) -> object:
    if field.default is not NODEFAULT:
        return field.default
    return _REQUIRED if field.default_factory is NODEFAULT else field.default_factory()


def _check_of(hint: Any) -> Check:
    """A function that tells whether a value has exactly the annotated type: a bool does not pass as an int."""
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if hint is object:
        return lambda _value: True
    if origin is types.UnionType or origin is typing.Union:
        leaves = frozenset(part for part in arguments if part in _PLAIN or part in _SCALARS)
        others = tuple(_check_of(part) for part in arguments if part not in leaves)
        exact = leaves.union(part for part in arguments if part in _tags())  # spares most values the other checks
        takes_uuids = hint is values.Value  # an annotation that does not name their class
        return lambda value: (
            type(value) in exact
            or any(check(value) for check in others)
            or (datetime.datetime in leaves and isinstance(value, datetime.datetime))  # infinity
            or (takes_uuids and (is_uuid(value) or isinstance(value, datetime.date)))
        )
    if origin is tuple and arguments[-1] is ...:
        each, usual = _check_of(arguments[0]), {arguments[0]}
        return lambda value: type(value) is tuple and (usual.issuperset(map(type, value)) or all(map(each, value)))
    if origin is tuple:
        every = tuple(map(_check_of, arguments))
        return lambda value: (
            type(value) is tuple
            and len(value) == len(every)
            and all(check(part) for check, part in zip(every, value, strict=True))
        )
    if origin is list:
        each = _check_of(arguments[0])
        return lambda value: type(value) is list and all(map(each, value))
    if origin is dict:
        keys, items = map(_check_of, arguments)
        return lambda value: type(value) is dict and all(map(keys, value)) and all(map(items, value.values()))
    if hint is float:
        return lambda value: type(value) in (float, int)  # 60 passes for 60.0
    if hint in _PLAIN or hint in _SCALARS:
        return lambda value: type(value) is hint
    return lambda value: isinstance(value, hint)
