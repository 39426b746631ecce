"""All that a role can reach in a catalog, for an operator to review.

Nothing here decides. Each answer is asked of Rights, which the statements ask too, and whether a relation can be read
at all is asked of the guard.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.query.catalog.objects import Database, Function, Policy, Schema, Securable, Sequence, Table, View
from phantomdb.query.catalog.privileges import PRIVILEGES, class_of
from phantomdb.query.catalog.rights import (
    Rights,
    column_ids,
    grants_of,
    kind_of,
    memberships,
    predefined_holders,
    rights_of,
)
from phantomdb.query.enforcement.guard import Guard
from phantomdb.query.errors import QueryError
from phantomdb.query.plans import plan
from phantomdb.query.roles import BUILT_IN, PUBLIC, AnyRole, Role
from phantomdb.query.values import BIGINT

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog

_COMMANDS = ("select", "insert", "update", "delete")
_CHANGES = ("insert", "update", "delete", "truncate")
_OF_DEFINITIONS = ("create", "temporary", "references", "trigger")


class Privilege(Struct, frozen=True):
    """A privilege of the role. `columns` is None if it is on the whole object. `through`: the roles whose grants give
    it, "public" among them."""

    name: str
    columns: list[str] | None
    through: list[str]


class AppliedPolicy(Struct, frozen=True):
    name: str
    command: str
    is_restrictive: bool
    using: str | None
    check: str | None


class Reached(Struct):
    """An object that a role can reach. `name` has the schema, and for a function the types of its arguments. `columns`:
    those that the role may read. `is_definer`: it is a function or a view that works with its owner's rights.
    `policies`: None if row security does not apply. `refusal`: why SELECT fails although it is granted. `definers`: the
    functions with SECURITY DEFINER that its triggers run. `routes`: the names under which a server offers it to
    users."""

    id: int
    kind: str
    database: str
    name: str
    privileges: list[Privilege]
    columns: list[str] = []
    is_definer: bool = False
    policies: list[AppliedPolicy] | None = None
    refusal: str | None = None
    definers: list[str] = []
    routes: list[str] = []


class Reach(Struct, frozen=True):
    """All that a role can reach. `inherits`: the roles whose grants it has. `may_set`: further roles that it can take
    by SET ROLE."""

    role: str
    inherits: list[str]
    may_set: list[str]
    may_read_past: bool
    objects: list[Reached]


def reach_of(catalog: Catalog, role: AnyRole) -> Reach:
    """Returns all that a role can reach. Raises InsufficientPrivilege if there is no such role."""
    rights = rights_of(catalog, role)
    objects = [
        _reached(catalog, rights, database, item, privileges)
        for database in catalog.databases()
        for item in _nameable(catalog, rights, database)
        if (privileges := _privileges(rights, item))
    ]
    return Reach(
        str(role),
        sorted(rights.names - {str(role), PUBLIC}),
        sorted(memberships(catalog, str(role), only_inherited=False).keys() - rights.names),
        rights.may_read_past,
        objects,
    )


def _nameable(catalog: Catalog, rights: Rights, database: Database) -> Iterator[Securable]:
    if not rights.may("connect", database):
        return
    yield database
    for schema in sorted(catalog.schemas(database.id), key=lambda schema: schema.name):
        yield schema
        for items in (catalog.relations(schema.id), catalog.functions(schema.id)):
            for item in sorted(items, key=lambda item: item.name):
                # A default reaches its sequence without USAGE on the schema.
                if isinstance(item, Sequence) or rights.may_use(item):
                    yield item


def _privileges(rights: Rights, item: Securable) -> list[Privilege]:
    found: list[Privilege] = []
    names = [name for name in PRIVILEGES[class_of(item)] if name not in _OF_DEFINITIONS or _defines(rights, name, item)]
    if rights.role is Role.READER:  # its session changes nothing, whatever is granted
        names = [name for name in names if name not in _CHANGES and (name, class_of(item)) != ("usage", "sequence")]
    for name in sorted(names, key=lambda name: name != "select"):
        columns = None
        if not rights.may(name, item):
            columns = [text for number, text in _columns(item) if rights.may(name, item, number)]
            if not columns:
                continue
        granted = {grant.role for grant in grants_of(item) if grant.privilege == name}
        grantees = granted.union(predefined_holders(name, item)) & rights.names
        found.append(Privilege(name, columns, sorted(grantees or rights.names.intersection(BUILT_IN))))
    return found


def _defines(rights: Rights, privilege: str, item: Securable) -> bool:
    """Whether a privilege for definitions is of use to the role. Only an owner creates triggers."""
    return rights.owns(item) or (
        isinstance(rights.role, str) and privilege != "trigger" and rights.is_granted(privilege, item)
    )


def _columns(item: Securable) -> list[tuple[int, str]]:
    if not isinstance(item, Table | View):
        return []
    names = item.column_names if isinstance(item, View) else [column.name for column in item.columns]
    return list(zip(column_ids(item), names, strict=True))


def _reached(
    catalog: Catalog, rights: Rights, database: Database, item: Securable, privileges: list[Privilege]
) -> Reached:
    kind = "collection" if isinstance(item, Table) and item.is_flexible else kind_of(item)
    reached = Reached(item.id, kind, database.name, _name(catalog, item), privileges)
    if isinstance(item, Function):
        reached.is_definer = item.is_definer
    if isinstance(item, View):
        reached.is_definer = not item.is_invoker
    if isinstance(item, Table | View) and rights.may_any("select", item):
        reached.columns = [name for number, name in _columns(item) if rights.may("select", item, number)]
        reached.refusal = _refusal(catalog, rights, item)
    if isinstance(item, Table) and rights.has_policies(item):
        applied = {policy.name: policy for command in _COMMANDS for policy in rights.policies(item, command)}
        reached.policies = [_applied(policy) for _, policy in sorted(applied.items())]
    if isinstance(item, Table | View) and any(privilege.name != "select" for privilege in privileges):
        functions = [catalog.get(trigger.function) for trigger in item.triggers if trigger.is_enabled]
        definers = {_name(catalog, one) for one in functions if isinstance(one, Function) and one.is_definer}
        reached.definers = sorted(definers)
    return reached


def _name(catalog: Catalog, item: Securable) -> str:
    if isinstance(item, Database | Schema):
        return item.name
    return f"{catalog.schema_by_id(item.schema).name}.{item.signature if isinstance(item, Function) else item.name}"


def _applied(policy: Policy) -> AppliedPolicy:
    using, check = (None if stored is None else stored.text for stored in (policy.using, policy.check))
    return AppliedPolicy(policy.name, policy.command, policy.is_restrictive, using, check)


def _refusal(catalog: Catalog, rights: Rights, relation: Table | View) -> str | None:
    """Returns the message with which a SELECT from the relation fails, or None. A policy, or a view with
    security_invoker, may read something that the role may not."""
    scan = plan.Scan(relation.id, ()) if isinstance(relation, Table) else plan.ViewScan(relation.id, ())
    one = plan.Item(plan.extra_column(BIGINT), plan.Literal(BIGINT, 1))
    try:
        Guard(rights, catalog, applies_policies=True).guarded(
            plan.Query(plan.Project(scan, (one,)), ("",), (one.column,))
        )
    except QueryError as error:
        return str(error)
    return None
