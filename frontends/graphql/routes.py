"""The hash slot that a mutation names, so that a cluster can send it to the leader of its rows.

    insertTask(rows: [{org: 7 ...} ...])     updateTask(where: {org: {eq: 7}} ...)     deleteTaskByOrgAndId(org: 7 ...)
    closeTasks(org: 7)                       a function, by the statements of its body

The first field that names one decides, or else the first whose table has a policy that does. As for SQL
(query/planning/routes.py) it is a hint: any node gives the same answer.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.frontends.graphql.fields.columns import stored_value
from phantomdb.frontends.graphql.fields.functions import CompiledCall
from phantomdb.frontends.graphql.fields.mutations import CompiledMutation
from phantomdb.query.catalog.objects import Place
from phantomdb.query.catalog.sharding import is_sharded_by_row_number, shard_places
from phantomdb.query.enforcement.routes import hash_slot_by_policies
from phantomdb.query.errors import QueryError
from phantomdb.query.planning.routes import FunctionBodies, Route, hash_slot_function, route_of
from phantomdb.query.plans import plan
from phantomdb.query.values import Kind
from phantomdb.query.values.casts import caster

if TYPE_CHECKING:
    from phantomdb.frontends.graphql.operations import CompiledOperation, Request
    from phantomdb.frontends.graphql.planning.compiler import Arguments
    from phantomdb.frontends.graphql.schema.model import Attribute
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.sessions.session import Session

FRESH_S = 10.0  # of the route of a call: more of its body may have been planned since
_NOT_A_VALUE = (QueryError, ArithmeticError, TypeError, ValueError)  # the mutation's own run reports it


def hash_slot_of(session: Session, request: Request, catalog: Catalog, bodies: FunctionBodies) -> int | None:
    """Returns None if no field names one hash slot. May raise GraphQLError for wrong arguments."""
    with suppress(*_NOT_A_VALUE):
        for field in request.compiled.fields:
            if isinstance(field, CompiledMutation):
                if (hash_slot := _of_rows(field, field.arguments(request.variables))) is not None:
                    return hash_slot
            elif isinstance(field, CompiledCall) and (route := _route(request.compiled, field, catalog, bodies)):
                values = [
                    caster(given.type, type_, True)(
                        request.parameters[given.index] if isinstance(given, plan.Parameter) else given.value
                    )
                    for type_, given in route
                ]
                return hash_slot_function([int(type_.kind) for type_, _ in route])(values)
        changed = [
            field.schema_field.entity for field in request.compiled.fields if isinstance(field, CompiledMutation)
        ]
        for entity in changed:
            if not entity.is_view and (hash_slot := hash_slot_by_policies(session, catalog, entity.table)) is not None:
                return hash_slot
    return None


def _route(compiled: CompiledOperation, field: CompiledCall, catalog: Catalog, bodies: FunctionBodies) -> Route | None:
    route, until_s = compiled.routes.get(field.name, (None, 0.0))
    if (now_s := time.monotonic()) > until_s:
        route = route_of(field.call, catalog, bodies)
        compiled.routes[field.name] = route, now_s + FRESH_S
    return route


def _of_rows(field: CompiledMutation, arguments: Arguments) -> int | None:
    entity = field.schema_field.entity
    table = entity.table
    attributes: Mapping[str, Attribute] = entity.attributes
    if not table.spread_by or is_sharded_by_row_number(table):
        return None
    if field.schema_field.key is not None:
        inputs = arguments
    elif "where" in arguments:
        inputs = dict(_equalities(arguments["where"]))
    else:
        inputs = next(iter(arguments["rows"]), {})
        attributes = attributes if entity.grants is None else entity.grants.inserted
    given = {Place(item.column, item.path): item for name, item in attributes.items() if inputs.get(name) is not None}
    # The entry of a primary key lies by its own hash, and with its row if a sequence has placed it.
    for places in (shard_places(table), tuple(map(Place, table.primary_key)))[
        : 1 if table.primary_index is None else 2
    ]:
        items = [given[place] for place in places if place in given]
        if len(items) == len(places):
            kinds = [int(Kind.ANY if entity.is_collection else item.type.kind) for item in items]
            return hash_slot_function(kinds)([stored_value(entity, item, inputs[item.name]) for item in items])
    return None


def _equalities(where: Arguments) -> Iterator[tuple[str, object]]:
    for name, test in where.items():
        if name == "and":
            for inner in test or ():
                yield from _equalities(inner)
        elif isinstance(test, dict) and "eq" in test:
            yield name, test["eq"]
