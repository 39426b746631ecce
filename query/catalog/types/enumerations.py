"""CREATE TYPE ... AS ENUM and ALTER TYPE, as functions of the catalog.

Every Type that is an enumeration contains the Enumeration itself: in tables, expressions and views. So a change is
applied to all of them. Rows hold the texts of labels and are rewritten only when a label is renamed.
"""

from __future__ import annotations

from decimal import Decimal
from itertools import chain, repeat
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.query.catalog import names
from phantomdb.query.catalog.alteration import can_change_in_place
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import parts, with_parts_replaced
from phantomdb.query.catalog.kinds import describe
from phantomdb.query.catalog.kinds.dependencies import mentioning
from phantomdb.query.catalog.kinds.renaming import replace_object
from phantomdb.query.catalog.objects import CatalogObject, Domain, Index, Table
from phantomdb.query.catalog.types.replaced_values import replace_by_rewriting, replace_in_place
from phantomdb.query.catalog.work import Change, RowWork
from phantomdb.query.errors import (
    DuplicateObject,
    FeatureNotSupported,
    InvalidNameSyntax,
    InvalidParameterValue,
)
from phantomdb.query.plans import plan
from phantomdb.query.values import Enumeration, Type
from phantomdb.query.values.numbers import EXACT


def create_enumeration(catalog: Catalog, schema: int, name: str, labels: tuple[str, ...]) -> Change:
    """Raises DuplicateObject if the name is taken, and InvalidParameterValue for a label that is not valid."""
    for position, label in enumerate(labels):
        _check_label(label, labels[:position])
    created = Enumeration(catalog.new_id(), schema, names.checked(name), labels)
    return Change(catalog.with_object(created), created=created.id)


def _check_label(label: str, others: tuple[str, ...]) -> None:
    if not 0 < len(label.encode()) <= names.MAX_NAME_BYTES:
        raise InvalidNameSyntax(f'invalid enum label "{label}": labels have 1 to {names.MAX_NAME_BYTES} bytes')
    if label in others:
        raise DuplicateObject(f'enum label "{label}" already exists')


def add_label(catalog: Catalog, enumeration: Enumeration, label: str, position: int) -> Change:
    """Inserts the label before the one at `position`. May raise DuplicateObject or InvalidParameterValue."""
    labels = enumeration.labels
    _check_label(label, labels)
    added = replace(
        enumeration,
        labels=(*labels[:position], label, *labels[position:]),
        positions=_positions_with(enumeration, position) if _has_keys_of_labels(catalog) else (),
    )
    return replace_object(catalog, added)


def _has_keys_of_labels(catalog: Catalog) -> bool:
    """Whether any index holds the positions of labels. If none does, they may change."""
    tables = [item for item in catalog.objects.values() if isinstance(item, Table)]
    formats = [table.key_formats for table in tables] + [
        index.key_formats for table in tables for index in table.indexes
    ]
    return any("enum " in key_format for some in formats for key_format in some)


def _positions_with(enumeration: Enumeration, index: int) -> tuple[Decimal, ...]:
    """The positions of the labels after one is inserted at `index`. Those of the others stay."""
    places = list(map(Decimal, enumeration.places))
    if index == len(places):
        return (*places, EXACT.add(places[-1], 1)) if enumeration.positions else ()
    if index == 0:
        return (EXACT.subtract(places[0], 1), *places)
    between = EXACT.multiply(EXACT.add(places[index - 1], places[index]), Decimal("0.5"))
    return (*places[:index], between, *places[index:])


class LabelRenaming(NamedTuple):
    """A label of the enumeration with this id, and its new text."""

    enumeration: int
    old: str
    new: str

    def literal(self, literal: Struct) -> plan.Literal | None:
        """Returns the literal with the new label, the same object if it lacks the old one, or None for another node."""
        if not isinstance(literal, plan.Literal):
            return None
        value = self._value(literal.value, literal.type.innermost)
        return literal if value is literal.value or value == literal.value else replace(literal, value=value)

    def _value(self, value: object, type_: Type) -> object:
        if not any(isinstance(part, Enumeration) and part.id == self.enumeration for part in parts(type_)):
            return value
        if isinstance(value, list):
            return [self._value(item, type_) for item in value]
        if (row := type_.composite) is not None and isinstance(value, str):
            from phantomdb.query.values.casts import fields_of, record_of  # it loads the code of every type

            return record_of(list(map(self._value, fields_of(value, row), [one.innermost for one in row.types])), row)
        return self.new if value == self.old else value


def rename_label(catalog: Catalog, enumeration: Enumeration, old: str, new: str) -> Change:
    """Renames the label in expressions and in rows. May raise DuplicateObject or InvalidParameterValue."""
    labels = enumeration.labels
    if old not in labels:
        raise InvalidParameterValue(f'"{old}" is not an existing enum label')
    _check_label(new, labels)
    users = mentioning(catalog, [enumeration.id])
    for item in users:
        if isinstance(item, Domain) and _enumeration_of(item.type) is None and _uses(item.type, enumeration):
            raise FeatureNotSupported(
                f"cannot rename a label of {enumeration.name}: {describe(item)} has it inside a composite type"
            )
        for column in item.columns if isinstance(item, Table) else ():
            if _enumeration_of(column.type) is None and _uses(column.type, enumeration):
                raise FeatureNotSupported(
                    f'cannot rename a label of {enumeration.name}: column "{column.name}" of '
                    f"{describe(item)} stores it inside a composite type"
                )
    before, renaming = catalog, LabelRenaming(enumeration.id, old, new)
    renamed = replace(enumeration, labels=tuple([new if label == old else label for label in labels]))
    work: list[RowWork] = []
    for item in users:  # first, since a row is read by its old type
        if (after := with_parts_replaced(item, renaming.literal)) is not item:
            catalog = catalog.with_object(after)
    catalog = replace_object(catalog, renamed).catalog
    for table in [catalog.table(user.id) for user in users if isinstance(user, Table)]:
        columns = [column for column in table.columns if _enumeration_of(column.type) == renamed]
        if not columns:
            continue
        is_computed = any(_uses(column.generated, renamed) for column in table.columns)
        if not is_computed and can_change_in_place(catalog, table, {column.id for column in columns}):
            stale = [index for index in table.indexes if _may_depend_on_texts(index, table, renamed)]
            change = replace_in_place(catalog, table, columns, old, new, stale)
        else:
            change = replace_by_rewriting(catalog, before.table(table.id), columns, old, new)
        catalog = change.catalog
        work += change.work
    return Change(catalog, tuple(work))


def _may_depend_on_texts(index: Index, table: Table, enumeration: Enumeration) -> bool:
    """Whether renaming a label may change an entry. An ordered index of a column has only the labels' positions, unless
    an earlier release has made it."""
    return _uses(index, enumeration) or any(
        not (index.is_ordered and key_format.startswith("enum "))
        for part, key_format in zip(index.columns, chain(index.key_formats, repeat("")), strict=False)
        if part.column is not None and _uses(table.column_by_id(part.column).type, enumeration)
    )


def _enumeration_of(type_: Type) -> Enumeration | None:
    return type_.enumeration if type_.element is None else _enumeration_of(type_.element)


def _uses(item: CatalogObject | object, enumeration: Enumeration) -> bool:
    return any(part == enumeration for part in parts(item))
