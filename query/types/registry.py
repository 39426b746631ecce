"""The registry of data types. A type's module is loaded when the type is first asked for, so a process pays only for
the types that it uses.

Another package calls register() before it opens a database, or in a module that it names as an entry point of the group
`phantomdb.types`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache, partial
from importlib import import_module
from types import ModuleType
from typing import NoReturn, TypeVar

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.errors import UndefinedObject
from phantomdb.query.support import entry_points
from phantomdb.query.support.library_contents import declared, has_library
from phantomdb.query.types import DataType, Kind, Type, index

Definition = type[DataType]
D = TypeVar("D", bound=Definition)

GROUP = "phantomdb.types"

MODULES: dict[str, str] = {**index.MODULES, **declared("TYPES")}
UNLISTED: dict[str, tuple[str, str]] = {**index.UNLISTED, **declared("UNLISTED_TYPES")}
_MODULE_OF = {name: module for module, names in MODULES.items() for name in names.split()}
_BY_NAME: dict[str, Definition] = {}
_BY_OID: dict[int, Definition] = {}  # also by the oid of the array
_BY_CLASS: dict[str, Definition] = {}
_FROM_OUTSIDE: list[str] = []  # their names, in the order of registration


def register(definition: D) -> D:
    """Adds a data type; use it as a decorator of the class. Raises InvalidArgument if a name or an oid is taken."""
    names = (definition.name, *definition.other_names)
    oids = [oid for oid in (definition.oid, definition.array_oid) if oid]
    is_built_in = definition.__module__.startswith("phantomdb.")
    if not is_built_in:
        all_types()
    holders = {name: _BY_NAME.get(name) for name in names} | {f"oid {oid}": _BY_OID.get(oid) for oid in oids}
    taken = [what for what, holder in holders.items() if holder is not None and _origin(holder) != _origin(definition)]
    taken += [name for name in names if name in UNLISTED or (not is_built_in and name in _provided())]
    if taken:
        raise InvalidArgument(f"cannot register the type {definition.name}: another type has {taken[0]}")
    _BY_NAME.update(dict.fromkeys(names, definition))
    _BY_OID.update(dict.fromkeys(oids, definition))
    if not is_built_in:
        _FROM_OUTSIDE.append(definition.name)
    for name in definition.python_classes:
        _BY_CLASS.setdefault(name, definition)
    return definition


def _origin(definition: Definition) -> tuple[str, str, str]:
    """What stays the same when a class is defined again, as in a notebook."""
    return definition.__module__, definition.__qualname__, definition.name


@cache
def _load(module: str) -> ModuleType:
    return import_module(f"phantomdb.query.{module}")


@cache
def _provided() -> Mapping[str, Definition]:
    """The data types of the service "types", by name. Loading it registers those that pg_type lists."""
    return entry_points.load("phantomdb.services", "types") or {}


@cache
def load_installed() -> None:
    """Imports the modules that other packages name as entry points. One that fails is logged, and its types are
    missing."""
    import logging
    from importlib import metadata  # it takes long to load

    for entry in metadata.entry_points(group=GROUP):
        try:
            entry.load()
        except Exception:
            logging.getLogger(GROUP).exception('the plug-in "%s" cannot be loaded; repair or uninstall it', entry.name)


def named(name: str) -> Definition | None:
    """Returns the data type that has this name, or None."""
    if name in _MODULE_OF:
        _load(_MODULE_OF[name])  # also if the name is known: another thread may be half through the module
    elif name not in _BY_NAME and name not in _provided():
        load_installed()
    return _BY_NAME.get(name)


def names() -> list[str]:
    """Returns the names of all data types, without loading those of this layer."""
    _provided()
    return [*_MODULE_OF, *[name for name in _BY_NAME if name not in _MODULE_OF]]


def count_from_outside() -> int:
    """How often other packages have registered a type."""
    return len(_FROM_OUTSIDE)


_LOADERS: list[Callable[[], object]] = [partial(_load, module) for module in MODULES]
_LOADERS.insert(len(index.MODULES), _provided)  # before the library, which takes longer to load


def _search(look: Callable[[], Definition | None]) -> Definition | None:
    """Loads one module after the other until `look` finds a data type."""
    for load in _LOADERS:
        if (found := look()) is not None:
            return found
        load()
    return look()


def with_oid(oid: int) -> Definition | None:
    """Returns the data type that has this oid, or whose arrays have it; or None."""
    return _search(lambda: _BY_OID.get(oid))


def of_class(class_: type) -> Definition | None:
    """Returns the data type that takes instances of a Python class, or None."""
    bases = [f"{base.__module__}.{base.__qualname__}" for base in class_.__mro__]
    return _search(lambda: next((_BY_CLASS[base] for base in bases if base in _BY_CLASS), None))


def all_types() -> list[Definition]:
    """Returns every data type, in the order of their oids."""
    for load in _LOADERS:
        load()
    return sorted(set(_BY_NAME.values()), key=lambda definition: definition.oid)


def data_type_of(type_: Type) -> DataType:
    """Returns the behaviour of a type. `Type.data_type` remembers the result."""
    if type_.name not in UNLISTED:
        definition = named(type_.name) or _provided().get(type_.name)
        if definition is None:
            definition = _Unreadable if type_.kind is Kind.BYTES and not has_library() else _Unregistered
        return definition(type_)
    module, class_name = UNLISTED[type_.name]
    unlisted: Definition = getattr(_load(module), class_name)
    return unlisted(type_)


def is_registered(type_: Type) -> bool:
    """False for a type of a plug-in that this process lacks, and for arrays of such a type."""
    return not isinstance(type_.innermost.data_type, _Unregistered)


class _Unregistered(DataType):
    """Stands for a type of a plug-in that this process has not registered. Its values can only be read."""

    name, oid, array_oid = "text", 25, 1009
    is_canonical = False

    def __str__(self) -> str:
        return self.type.name

    def parse(self, text: str) -> NoReturn:
        raise UndefinedObject(f'type "{self}" is not registered; import its module before the database is opened')

    def key(self, value: str) -> NoReturn:
        self.parse(value)

    def format(self, value: object) -> str:
        return str(value)


class _Unreadable(_Unregistered):
    """Stands for a type of the missing library whose stored bytes mean nothing to a program, as those of a vector."""

    document_type = Type(Kind.TEXT)

    def format(self, value: object) -> NoReturn:
        self.parse("")

    def to_python(self, value: object) -> NoReturn:
        self.parse("")
