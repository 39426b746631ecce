"""OWNER TO, REASSIGN OWNED and DROP OWNED."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.access.roles import add, name_of, owner_named, role_in, specifications_in
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.frontends.sql.definitions.views import with_views_over
from phantomdb.frontends.sql.routines.replacing import with_replaced
from phantomdb.query.access.owners import leader_of, owned_by, with_owner
from phantomdb.query.access.roles import ADMINS, drop_owned, require_role
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.definition import views_over
from phantomdb.query.catalog.kinds.dropping import drop_objects
from phantomdb.query.catalog.objects import Database, Function, Owned, Table, View
from phantomdb.query.catalog.objects import Sequence as SequenceObject
from phantomdb.query.catalog.work import Change, RebindView
from phantomdb.query.errors import DependentObjects, FeatureNotSupported
from phantomdb.query.roles import OWNER

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def bind_owner_to(ddl: DdlContext, item: Owned, role: pg.RoleSpec) -> None:
    """Binds OWNER TO of any object."""
    ddl.require_owner(item)
    owner = owner_named(ddl, name_of(role))

    def apply(catalog: Catalog) -> Change:
        stored = catalog.objects[item.id]
        leader = catalog.get(leader_of(stored) or 0)
        if isinstance(leader, Table) and (leader.owned_by or OWNER) != owner:
            word = "sequence" if isinstance(stored, SequenceObject) else "partition"
            raise FeatureNotSupported(
                f'cannot change owner of {word} "{item.name}"', detail=f'It has the owner of table "{leader.name}".'
            )
        return _given(ddl, catalog, [item.id], owner)

    ddl.add(apply)


def _given(ddl: DdlContext, catalog: Catalog, ids: Sequence[int], owner: str) -> Change:
    """Gives objects to a new owner. What the admin has defined is bound again, since the views and functions of a role
    are inlined by other rules."""
    admins = [item.id for item in map(catalog.get, ids) if isinstance(item, Owned) and not item.owned_by]
    for number in ids:
        catalog = with_owner(catalog, number, owner)
    change = Change(catalog)
    for item in map(catalog.get, admins if owner != OWNER else ()):
        if isinstance(item, Function) and item.language == "sql":
            change = with_replaced(ddl, change.catalog, item)
        elif isinstance(item, View | Table):
            change = change._replace(catalog=_with_views_bound(ddl, change.catalog, item))
    return change


def _with_views_bound(ddl: DdlContext, catalog: Catalog, relation: Table | View) -> Catalog:
    """Tells the tables of inner views from the outer one's own. A view whose text means something else by now stays as
    it is, and its owner needs the right to read them all."""
    own = relation.materialized if isinstance(relation, Table) else relation
    if own is None or own.partition is not None:
        return catalog
    has_inner = any(isinstance(catalog.get(number), View) for number in own.depends_on)
    for view in [own] * has_inner + (views_over(catalog, own.id) if own is relation else []):
        with suppress(DependentObjects):
            bound = with_views_over(ddl.names, Change(catalog, (RebindView(view.id),))).catalog
            again = bound.relation(view.id)
            again_view = again.materialized if isinstance(again, Table) else again
            if isinstance(again_view, View) and again_view.depends_on == view.depends_on:
                catalog = bound
    return catalog


def _roles(ddl: DdlContext, node: pg.ReassignOwnedStmt | pg.DropOwnedStmt, verb: str) -> list[str]:
    """Returns the roles after BY."""
    names = [role_in(ddl, role) for role in specifications_in(node["roles"])]
    for name in names:
        require_role(ddl.names.catalog, name)
        ddl.require_member(name, f"permission denied to {verb} objects")
    return names


def bind_reassign_owned(ddl: DdlContext, node: pg.ReassignOwnedStmt) -> None:
    """Binds REASSIGN OWNED."""
    roles, new = _roles(ddl, node, "reassign"), role_in(ddl, node["newrole"])
    require_role(ddl.names.catalog, new)
    ddl.require_member(new, "permission denied to reassign objects")
    if not set(ADMINS).isdisjoint(roles):
        ddl.notice(f'REASSIGN OWNED has no effect on the objects of "{OWNER}"; use ALTER ... OWNER TO')
    ids = [item.id for item in owned_by(ddl.names.catalog, roles, ddl.names.database.id)]
    ddl.add(partial(_given, ddl, ids=ids, owner=owner_named(ddl, new)))


def bind_drop_owned(ddl: DdlContext, node: pg.DropOwnedStmt) -> None:
    """Binds DROP OWNED. As in PostgreSQL, it drops no database. It takes the roles out of the grants and policies of
    what the session owns."""
    roles, catalog, cascade = _roles(ddl, node, "drop"), ddl.names.catalog, node["behavior"] == "DROP_CASCADE"
    items = [item for item in owned_by(catalog, roles, ddl.names.database.id) if not isinstance(item, Database)]
    for name in roles:
        add(ddl, partial(drop_owned, name=name, rights=ddl.rights))
    if items:
        ids = [item.id for item in items]
        ddl.add(partial(drop_objects, ids=ids, cascade=cascade, search_path=ddl.names.search_path))
