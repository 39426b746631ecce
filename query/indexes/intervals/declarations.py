"""Which exclusion constraints may be declared. query/tables/exclusions.py enforces them."""

from __future__ import annotations

from phantomdb.query.catalog.objects import Index, Table
from phantomdb.query.errors import FeatureNotSupported, UndefinedObject, WrongObjectType
from phantomdb.query.functions.registry import resolve
from phantomdb.query.indexes.intervals.classes import STRUCTURE
from phantomdb.query.indexes.method import expression_of
from phantomdb.query.indexes.operator_classes import operator_class_for

# A conflict must not depend on which of two rows came first, so all of these are commutative.
_OPERATORS = {
    "btree": ("=",),
    "hash": ("=",),
    "gist": ("=", "<>", "&&", "-|-"),
    "spgist": ("=", "<>", "&&", "-|-"),
}
_OTHER_METHODS = ("gin", "brin")


def check_exclusion(index: Index, table: Table) -> None:
    """Raises FeatureNotSupported or UndefinedObject for the method, UndefinedFunction if a type lacks its operator, and
    WrongObjectType if the method cannot search by the operator."""
    method, parts = index.method, index.columns
    if method in _OTHER_METHODS:
        raise FeatureNotSupported(f'access method "{method}" does not support exclusion constraints', table=table.name)
    if method not in _OPERATORS:
        raise UndefinedObject(f'access method "{method}" does not exist')
    if table.is_flexible or any(part.path for part in parts):
        raise FeatureNotSupported(
            "exclusion constraints over the fields of documents are not supported; use the columns of a table, or "
            "expressions over them",
            table=table.name,
        )
    for part in parts:
        type_ = expression_of(part, table).type
        resolve(part.exclusion, (type_, type_))
        if part.exclusion not in _OPERATORS[method]:
            raise WrongObjectType(
                f"operator {part.exclusion} cannot be used in an exclusion constraint USING {method}",
                table=table.name,
                detail="The operator must be commutative: = with any method; <>, && and -|- with gist.",
            )
        operator_class = operator_class_for(STRUCTURE, part.operator_class, type_)
        if part.exclusion not in ("=", "<>") and not (operator_class and part.exclusion in operator_class.operators):
            raise UndefinedObject(f'data type {type_} has no default operator class for access method "{method}"')
