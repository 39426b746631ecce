"""Operator classes, which fit an index method to some types, by their names."""

from __future__ import annotations

import re

from phantomdb.query.errors import DuplicateObject
from phantomdb.query.indexes.loading import load_built_in, load_installed
from phantomdb.query.values import Type

# The classes of PostgreSQL and its extensions that stand for the default class of a type here.
_TYPE_NAMES = """aclitem array bit bool box bpchar bytea cash char cid cidr circle citext cube date enum float4 float8
    hstore inet int2 int4 int8 interval jsonb ltree macaddr macaddr8 money multirange name numeric oid oidvector pg_lsn
    point poly range record text tid time timestamp timestamptz timetz tsquery tsvector uuid varbit varchar vbit xid
    xid8"""
_SYNONYMS = (
    rf"((btree|hash|gin|gist)_)?({'|'.join(_TYPE_NAMES.split())})(_(pattern|minmax|minmax_multi|bloom|inclusion))?_ops"
    r"|(gin__int|gist__int|gist__intbig|gist__ltree|record_image|kd_point|quad_point|jsonb_path|gin_trgm|gist_trgm)_ops"
)


class OperatorClass:
    """Fits an index method to some types. Each method has a subclass with what else it needs to know of a type."""

    name: str  # as in CREATE INDEX
    structure: str  # the name of its IndexMethod
    is_default = True  # it is chosen for a type that it takes if the definition names no class
    is_fallback = False  # ... but only if no other default class takes the type
    version = 1  # raise it when the entries of a value change: indexes are then built again
    operators: frozenset[str] = frozenset()  # the strict operators that it serves, the indexed value on their left
    ordering_operators: frozenset[str] = frozenset()  # ... and those that give a double by which it ranks rows

    def takes(self, type_: Type) -> bool:
        """Whether the operator class can index values of the type."""
        raise NotImplementedError


_classes: dict[str, dict[str, OperatorClass]] = {}  # by the name of the method, then by their own


def register_operator_class(operator_class: OperatorClass) -> None:
    """Adds a class to its method. Raises DuplicateObject if the method has another one of that name."""
    classes = _classes.setdefault(operator_class.structure, {})
    if not is_same_class(classes.get(operator_class.name, operator_class), operator_class):
        raise DuplicateObject(f'operator class "{operator_class.name}" already exists')
    classes[operator_class.name] = operator_class


def is_same_class(one: object, other: object) -> bool:
    """By module and name, so that a script or a notebook may define and register its class again."""
    return (type(one).__module__, type(one).__qualname__) == (type(other).__module__, type(other).__qualname__)


def operator_class_for(structure: str, declared: str, type_: Type) -> OperatorClass | None:
    """The class by which a method indexes a part of this type: the declared one, else the default that was registered
    last, else the fallback. None: the method has none for the type, or the declared class does not exist."""
    classes = classes_of(structure)
    if declared and not is_known(declared):
        return None
    if declared in classes and classes[declared].takes(type_):
        return classes[declared]
    defaults = [item for item in reversed(classes.values()) if item.is_default and item.takes(type_)]
    return min(defaults, key=lambda item: item.is_fallback, default=None)


def classes_of(structure: str) -> dict[str, OperatorClass]:
    """The classes of a method, by name."""
    load_built_in(structure)
    return _classes.get(structure, {})


def is_known(name: str) -> bool:
    """Whether a loaded method has a class of this name, or PostgreSQL has one."""
    if any(name in classes for classes in _classes.values()) or re.fullmatch(_SYNONYMS, name):
        return True
    load_installed()
    return any(name in classes for classes in _classes.values())
