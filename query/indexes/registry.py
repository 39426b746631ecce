"""Index methods by name.

The name after USING leads to one or several methods. The first that has an operator class for every part of an index
keeps its entries, and the index records that method's name as its `structure`.
"""

from __future__ import annotations

from collections.abc import Mapping

from phantomdb.query.catalog.objects import Index, IndexColumn, Table
from phantomdb.query.errors import DuplicateObject, UndefinedObject
from phantomdb.query.indexes.loading import BUILT_IN, load_built_in, load_installed
from phantomdb.query.indexes.method import IndexMethod, expression_of
from phantomdb.query.indexes.operator_classes import classes_of, is_known, is_same_class
from phantomdb.query.indexes.ordered import MultiKey, Ordered
from phantomdb.query.indexes.unusable import Unusable
from phantomdb.query.support.library_contents import has_library

# The methods behind each of PostgreSQL's names, in the order of preference. An ordered index stands in for the others.
_USING: dict[str, tuple[str, ...]] = {
    "btree": (),
    "hash": (),
    "brin": (),
    "spgist": ("intervals",),
    "gin": ("text", "inverted"),
    "gist": ("text", "intervals", "inverted"),
}
# The same for the names of other databases' extensions, for which nothing stands in.
_OWN: dict[str, tuple[str, ...]] = {"bm25": ("bm25",), "hnsw": ("vectors",), "ivfflat": ("vectors",)}
_OWN |= {name: (name,) for name in ("document_texts", "document_vectors")}  # as a dump of a collection names them
_ORDERED, _MULTI_KEY = Ordered(), MultiKey()
_methods: dict[str, IndexMethod] = {}


def register_index_method(method: IndexMethod) -> None:
    """Lets CREATE INDEX name the method after USING. Raises DuplicateObject if another class has its name."""
    if method.name in _USING or not is_same_class(_methods.get(method.name, method), method):
        raise DuplicateObject(f'access method "{method.name}" already exists')
    _methods[method.name] = method


def is_built_in(using: str) -> bool:
    """Whether the name after USING is one of PostgreSQL's."""
    return using in _USING


def has_index_method(name: str) -> bool:
    """Whether CREATE INDEX may have this name after USING."""
    return name in _USING or name in _OWN or (name not in BUILT_IN and method_named(name) is not None)


def method_named(structure: str) -> IndexMethod | None:
    """The method whose name an index records; None: this process lacks it."""
    load_built_in(structure)
    if structure not in _methods:
        load_installed()
    return _methods.get(structure)


def method_of(index: Index, table: Table) -> IndexMethod:
    """The method that keeps the entries of an index."""
    if index.is_ordered:
        return _MULTI_KEY if index.is_multi_key else _ORDERED
    method = method_named(index.structure)
    if method is None:
        return Unusable(f'its access method "{index.structure}" is not registered')
    formats = method.key_formats(index, table)
    if formats is None or (formats != index.key_formats and not has_library()):  # another class has stood in
        return Unusable("one of its operator classes is not registered")
    return method if formats == index.key_formats else Unusable("its entries have another format; run REINDEX")


def structures_for(using: str) -> tuple[str, ...]:
    """The names of the methods that may keep an index with this name after USING, beside the ordered ones."""
    return _USING.get(using, _OWN.get(using, (using,)))


def checked_options(using: str, given: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Returns those of the options after WITH that the method takes. Raises what its check_options() raises."""
    method = None if is_built_in(using) else method_named(structures_for(using)[0])
    if method is None:
        return ()
    options = {name: value for name, value in given.items() if name in method.option_names}
    method.check_options(options)
    return tuple(options.items())


def check_operator_class(using: str, column: IndexColumn, table: Table) -> str | None:
    """Raises UndefinedObject if a part of a new index names a class that does not exist. Returns a notice if the
    class does not take the part's type: releases have accepted that, so the type's default class stands in."""
    name, type_ = column.operator_class, expression_of(column, table).type
    named = [classes[name] for structure in structures_for(using) if name in (classes := classes_of(structure))]
    if name and not is_known(name):
        raise UndefinedObject(f'operator class "{name}" does not exist for access method "{using}"')
    if named and not any(item.takes(type_) for item in named):
        return f'operator class "{name}" does not accept data type {type_}: the index uses the default class'
    return None
