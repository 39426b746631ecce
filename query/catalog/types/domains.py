"""CREATE DOMAIN and ALTER DOMAIN, as functions of the catalog.

    CREATE DOMAIN year AS int CHECK (VALUE > 1900)      CREATE TABLE film (made year)

A column of a domain has the domain's base type, and the domain's conditions are among the checks of its table. So they
hold whichever language writes a row. A change of the domain changes these checks. The domains of elements and
fields take one more check, which looks their conditions up when it runs (domain_values.py).
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from phantomdb.query.catalog import names
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import columns_of
from phantomdb.query.catalog.objects import NOT_NULL_CHECK, VALUE_ID, Check, Column, Domain, StoredExpression, Table
from phantomdb.query.catalog.work import Change, RowWork, ValidateCheck
from phantomdb.query.errors import DuplicateObject, UndefinedObject
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import transform
from phantomdb.query.values import BOOL

_OF_PARTS = "\x01parts"  # as the name of a check, which no user gives


def create_domain(catalog: Catalog, domain: Domain) -> Change:
    """Adds a domain to the catalog. `domain` has no id yet. May raise DuplicateObject."""
    created = replace(domain, id=catalog.new_id(), name=names.checked(domain.name))
    return Change(catalog.with_object(created), created=created.id)


def with_domain_checks(catalog: Catalog, table: int, column: int) -> Change:
    """Gives a column that is new, or has a new type, the conditions of its domain and of those inside its values."""
    from phantomdb.query.catalog.types.domain_values import domains_inside, within_domains  # few databases need it

    of = catalog.table(table)
    own = of.column_by_id(column)
    checks = [_for_column(own.domain, check, own) for check in catalog.domain(own.domain).checks] if own.domain else []
    if own.domain and own.is_nullable and not catalog.allows_null(domain := catalog.domain(own.domain)):
        checks.append(_for_column(domain.id, _not_null_check(domain), own))
    if inner := next(domains_inside(catalog, own.type, own.element_domain), None):
        value = plan.Column(own.type, own.id, own.name)
        tested = plan.Call(BOOL, "is not null", (within_domains(catalog, value, own.element_domain),))
        condition = plan.Call(BOOL, "or", (plan.Call(BOOL, "is null", (value,)), tested))
        checks.append(Check(f"{own.id} {_OF_PARTS}", StoredExpression("true", condition), inner))
    if not checks:
        return Change(catalog)
    return Change(
        catalog.with_object(replace(of, checks=(*of.checks, *checks))),
        tuple([ValidateCheck(table, check.name) for check in checks]),
    )


def with_domains_like(catalog: Catalog, table: int, column: int, model: Column) -> Catalog:
    """Gives a column that was filled from `model` the domains of that. As in PostgreSQL its values are not tested: an
    outer join may have made them NULL."""
    of = catalog.table(table)
    own = replace(
        of.column_by_id(column),
        domain=model.domain,
        element_domain=model.element_domain,
        default=default_of(catalog, model.domain),
    )
    of = replace(without_domain_checks(of, own), columns=tuple(own if one.id == column else one for one in of.columns))
    return with_domain_checks(catalog.with_object(of), table, column).catalog


def default_of(catalog: Catalog, domain: int | None) -> StoredExpression | None:
    """What a column without a default of its own gets from its domain, if it has one."""
    return None if domain is None else catalog.domain(domain).default


def without_domain_checks(table: Table, column: Column) -> Table:
    return replace(
        table,
        checks=tuple(
            [check for check in table.checks if check.domain is None or column.id not in columns_of(check.condition)]
        ),
    )


def _for_column(domain: int, check: Check, column: Column) -> Check:
    """The check gets a name that no constraint of a table has."""

    def of_column(part: object) -> object:
        return (
            plan.Column(part.type, column.id, column.name)
            if isinstance(part, plan.Column) and (part.id == VALUE_ID)
            else part
        )

    return Check(
        f"{column.id} {check.name}",
        check.condition.changed(lambda bound: transform(bound, of_column)),
        domain,
        is_valid=check.is_valid,
    )


# -------------------------------------------------------------------- changes


def users(catalog: Catalog, domain: int) -> Iterator[tuple[Table, Column]]:
    """The columns of a domain."""
    for item in list(catalog.objects.values()):
        if isinstance(item, Table):
            yield from [(item, column) for column in item.columns if column.domain == domain]


def _derived(catalog: Catalog, base: Domain) -> list[Domain]:
    """The domains that were declared over this one. They have copies of its checks."""
    return [one for one in catalog.all_domains if one.base_domain == base.id and one.type.element == base.type.element]


def add_check(catalog: Catalog, domain: Domain, check: Check, *, validates: bool = True) -> Change:
    """Adds a check constraint to a domain. `validates`: check existing rows, too. May raise DuplicateObject."""
    if any(other.name == check.name for other in domain.checks):
        raise DuplicateObject(f'constraint "{check.name}" for domain "{domain.name}" already exists')
    check = replace(check, is_valid=validates)
    change = _with_columns_checked(catalog.with_object(replace(domain, checks=(*domain.checks, check))), domain, check)
    for over in _derived(catalog, domain):
        is_taken = any(other.name == check.name for other in over.checks)
        copy = replace(check, name=f"{domain.name}_{check.name}") if is_taken else check
        more = add_check(change.catalog, over, copy, validates=validates)
        change = Change(more.catalog, (*change.work, *more.work))
    return change if validates else Change(change.catalog)


def _with_columns_checked(catalog: Catalog, domain: Domain, check: Check) -> Change:
    work: list[RowWork] = []
    for table, column in users(catalog, domain.id):
        added = _for_column(domain.id, check, column)
        now = catalog.table(table.id)
        catalog = catalog.with_object(replace(now, checks=(*now.checks, added)))
        work.append(ValidateCheck(table.id, added.name))
    return Change(catalog, (*work, *_tests_of_parts(catalog, domain)))


def _tests_of_parts(catalog: Catalog, domain: Domain) -> list[RowWork]:
    """Tests the columns whose elements or fields are of the domain."""
    from phantomdb.query.catalog.types.domain_values import domains_inside

    return [
        ValidateCheck(item.id, f"{column.id} {_OF_PARTS}")
        for item in catalog.objects.values()
        if isinstance(item, Table) and item.checks
        for column in item.columns
        if domain.id in domains_inside(catalog, column.type, column.element_domain)
    ]


def drop_check(catalog: Catalog, domain: Domain, name: str) -> Change:
    """Raises UndefinedObject if the domain has no such check."""
    if not any(check.name == name for check in domain.checks):
        raise UndefinedObject(f'constraint "{name}" of domain "{domain.name}" does not exist')
    catalog = catalog.with_object(
        replace(domain, checks=tuple([check for check in domain.checks if check.name != name]))
    )
    condition = next(check.condition for check in domain.checks if check.name == name)
    for over in _derived(catalog, domain):
        if copies := [check.name for check in over.checks if check.condition == condition]:
            catalog = drop_check(catalog, over, name if name in copies else copies[0]).catalog
    return _without_in_columns(catalog, domain, name)


def _without_in_columns(catalog: Catalog, domain: Domain, name: str) -> Change:
    for table, column in users(catalog, domain.id):
        now = catalog.table(table.id)
        catalog = catalog.with_object(
            replace(now, checks=tuple([check for check in now.checks if check.name != f"{column.id} {name}"]))
        )
    return Change(catalog)


def validate(catalog: Catalog, domain: Domain, name: str) -> Change:
    """Checks the rows that are older than the condition. May raise UndefinedObject."""
    without = drop_check(catalog, domain, name).catalog
    return add_check(without, without.domain(domain.id), next(check for check in domain.checks if check.name == name))


def rename_check(catalog: Catalog, domain: Domain, name: str, new_name: str) -> Change:
    """Renames a check constraint of a domain. May raise UndefinedObject or DuplicateObject."""
    if not any(check.name == name for check in domain.checks):
        raise UndefinedObject(f'constraint "{name}" of domain "{domain.name}" does not exist')
    if any(check.name == new_name for check in domain.checks):
        raise DuplicateObject(f'constraint "{new_name}" for domain "{domain.name}" already exists')

    def renamed(checks: tuple[Check, ...], prefix: str) -> tuple[Check, ...]:
        return tuple([replace(one, name=prefix + new_name) if one.name == prefix + name else one for one in checks])

    catalog = catalog.with_object(replace(domain, checks=renamed(domain.checks, "")))
    for table, column in users(catalog, domain.id):
        now = catalog.table(table.id)
        catalog = catalog.with_object(replace(now, checks=renamed(now.checks, f"{column.id} ")))
    return Change(catalog)


def set_not_null(catalog: Catalog, domain: Domain) -> Change:
    """The domain's columns get a check, so that drop_not_null() can tell it from a NOT NULL of their own."""
    return _with_null_checks(catalog, catalog.with_object(replace(domain, is_nullable=False)), domain.id)


def _with_null_checks(before: Catalog, catalog: Catalog, number: int) -> Change:
    """Adds or removes that check in the columns of a domain, and of the domains over it."""
    domain = catalog.domain(number)
    if catalog.allows_null(domain) is before.allows_null(before.domain(number)):
        return Change(catalog)
    change = _without_in_columns(catalog, domain, NOT_NULL_CHECK)
    if not catalog.allows_null(domain):
        change = _with_columns_checked(change.catalog, domain, _not_null_check(domain))
    for over in _derived(catalog, domain):
        more = _with_null_checks(before, change.catalog, over.id)
        change = Change(more.catalog, (*change.work, *more.work))
    return change


def _not_null_check(domain: Domain) -> Check:
    is_present = plan.Call(BOOL, "is not null", (plan.Column(domain.type, VALUE_ID, "value"),))
    return Check(NOT_NULL_CHECK, StoredExpression("VALUE IS NOT NULL", is_present))


def drop_not_null(catalog: Catalog, domain: Domain) -> Change:
    """A column that was created while the domain was NOT NULL is so itself, and stays so."""
    return _with_null_checks(catalog, catalog.with_object(replace(domain, is_nullable=True)), domain.id)


def set_default(catalog: Catalog, domain: Domain, default: StoredExpression | None) -> Change:
    """Changes the columns that have the domain's default, too."""
    catalog = catalog.with_object(replace(domain, default=default))
    for table, column in users(catalog, domain.id):
        if column.default == domain.default:
            now = catalog.table(table.id)
            catalog = catalog.with_object(
                replace(
                    now,
                    columns=tuple(
                        [replace(other, default=default) if other.id == column.id else other for other in now.columns]
                    ),
                )
            )
    return Change(catalog)
