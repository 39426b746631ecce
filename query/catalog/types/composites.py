"""Composite types in the columns of tables, and ALTER TYPE of their fields, as functions of the catalog.

A row stores such a value as its text (query/values/records.py), so a change of the fields rewrites the rows.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from itertools import compress

from msgspec.structs import replace

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.kinds import describe
from phantomdb.query.catalog.kinds.renaming import replace_object
from phantomdb.query.catalog.objects import Column, Function, StoredExpression, Table
from phantomdb.query.catalog.types.domains import with_domain_checks, without_domain_checks
from phantomdb.query.catalog.work import Change, ConvertColumn, RowWork, ValidateForeignKey
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.plans import plan
from phantomdb.query.values import TEXT, Composite, Kind, Type, array


def obstacle_to_storing(catalog: Catalog, composite: Composite) -> str | None:
    """Why no column can have the type: its stored texts would go out of date, or differ by the session."""
    for part in parts(composite):
        if isinstance(part, Composite) and part is not composite and not isinstance(catalog.get(part.id), Composite):
            return f"it has a field of the row type {part.name}"
        if isinstance(part, Type) and (part.kind is Kind.TIMESTAMPTZ or part.names_object):
            return f"it has a field of the type {part}"
    return None if isinstance(catalog.get(composite.id), Composite) else "it is the type of a table's rows"


def composite_of(type_: Type) -> Composite | None:
    """Returns the composite type that `type_` is, or that its elements are."""
    return type_.composite if type_.element is None else composite_of(type_.element)


def _is_of(column: Column, number: int) -> bool:
    return (composite := composite_of(column.type)) is not None and composite.id == number


def columns_with(catalog: Catalog, composite: Composite) -> list[tuple[int, int]]:
    """(table, column) of all that have the type. Functions and other composite types may have it, too: their fields are
    looked up when they are used. Raises FeatureNotSupported if a stored expression or plan relies on its fields."""

    def has_type(value: object) -> bool:
        return any(isinstance(part, Composite) and part.id == composite.id for part in parts(value))

    functions = {item.id for item in catalog.objects.values() if isinstance(item, Function) and has_type(item)}
    columns = []
    for item in catalog.objects.values():
        rest: object = item
        if isinstance(item, Table) and item.materialized is None:
            columns += [(item.id, column.id) for column in item.columns if _is_of(column, composite.id)]
            others = [replace(column, type=TEXT) if _is_of(column, composite.id) else column for column in item.columns]
            checks = [check for check in item.checks if check.domain is None]  # the others are made anew
            rest = replace(item, columns=tuple(others), checks=tuple(checks))
        elif isinstance(item, Function):
            rest = tuple([parameter.default for parameter in item.parameters])
        elif isinstance(item, Composite):
            continue
        if has_type(rest) or (functions and not functions.isdisjoint(map(plan.called_routine, parts(rest)))):
            what = describe(item) if rest is item else f"an expression or another type in {describe(item)}"
            raise FeatureNotSupported(
                f"cannot alter the fields of type {composite.name} because {what} uses it; drop "
                "that first, and create it again"
            )
    return columns


def drop_fields(catalog: Catalog, fields: Mapping[int, Container[str]]) -> Change:
    """Removes fields, given by the id of their type, also from the stored values. Each table is rewritten once, since
    the work sees only its last definition. Raises as columns_with()."""
    rewrites: dict[int, ConvertColumn] = {}
    checks: list[RowWork] = []
    for number, names in fields.items():
        before = catalog.objects[number]
        assert isinstance(before, Composite)
        after = _without_fields(before, names)
        for table, column in columns_with(catalog, before):
            change = convert_column(catalog, table, column, after)
            catalog = change.catalog
            for work in change.work:
                if not isinstance(work, ConvertColumn):
                    checks.append(work)
                elif (first := rewrites.setdefault(table, work)) is not work:
                    others = *first.others, (column, work.conversion)
                    rewrites[table] = replace(first, after=work.after, others=others)
        catalog = replace_object(catalog, after).catalog
    return Change(catalog, (*rewrites.values(), *checks))


def _without_fields(composite: Composite, names: Container[str]) -> Composite:
    stays = [name not in names for name in composite.names]
    domains = tuple(compress(composite.domains, stays))
    return replace(
        composite,
        names=tuple(compress(composite.names, stays)),
        types=tuple(compress(composite.types, stays)),
        domains=domains if any(domains) else (),
    )


def convert_column(catalog: Catalog, table: int, column: int, composite: Composite) -> Change:
    """Gives a column the type's new fields. Those that have kept their names keep their values."""

    def changed(type_: Type) -> Type:
        return composite.type if type_.element is None else array(changed(type_.element))

    before = catalog.table(table).column_by_id(column)
    of = catalog.table(table)
    for waiting in of.columns[of.columns.index(before) :]:  # the later ones still have values with the old fields
        of = without_domain_checks(of, waiting) if _is_of(waiting, composite.id) else of
    after = replace(before, type=changed(before.type))
    conversion = StoredExpression("", plan.Cast(after.type, plan.Column(before.type, before.id, before.name)))
    stored = replace(after, missing=None)  # all rows are rewritten
    new = replace(of, columns=tuple([stored if other is before else other for other in of.columns]))
    checked = with_domain_checks(catalog.with_object(new).with_object(composite), table, column)
    keys = [(user, key) for user, key in catalog.referencing(table) if column in key.target_columns]
    validations = [ValidateForeignKey(user.id, key.name) for user, key in keys if user.id != table and key.is_valid]
    return Change(checked.catalog, (ConvertColumn(of, new, column, conversion), *validations, *checked.work))
