"""The hash slot that a mutation names, so that a cluster can send it to the leader of its rows.

    insertTask(rows: [{org: 7 ...} ...])     updateTask(where: {org: {eq: 7}} ...)     deleteTaskByOrgAndId(org: 7 ...)
    closeTasks(org: 7)                       a function, by the statements of its body

The first field that names one decides, or else the first whose table has a policy that does. As for SQL
(query/planning/routes.py) it is a hint: any node gives the same answer.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from phantomdb.plugin import Place, QueryError, Router

from .fields.columns import stored_value
from .fields.functions import CompiledCall
from .fields.mutations import CompiledMutation

if TYPE_CHECKING:
    from phantomdb.plugin import Catalog, Session

    from .operations import Request
    from .planning.compiler import Arguments
    from .schema.model import Attribute

_NOT_A_VALUE = (QueryError, ArithmeticError, TypeError, ValueError)  # the mutation's own run reports it


def hash_slot_of(session: Session, request: Request, catalog: Catalog) -> int | None:
    """Returns None if no field names one hash slot. May raise GraphQLError for wrong arguments."""
    router = request.compiled.router = request.compiled.router or Router()
    with suppress(*_NOT_A_VALUE):
        for field in request.compiled.fields:
            if isinstance(field, CompiledMutation):
                if (hash_slot := _of_rows(field, field.arguments(request.variables))) is not None:
                    return hash_slot
            elif isinstance(field, CompiledCall):
                hash_slot = router.of_statement(session, catalog, field.name, field.call, request.parameters)
                if hash_slot is not None:
                    return hash_slot
        changed = [
            field.schema_field.entity for field in request.compiled.fields if isinstance(field, CompiledMutation)
        ]
        for entity in changed:
            if not entity.is_view and (hash_slot := router.of_policies(session, catalog, entity.table)) is not None:
                return hash_slot
    return None


def _of_rows(field: CompiledMutation, arguments: Arguments) -> int | None:
    entity = field.schema_field.entity
    attributes: Mapping[str, Attribute] = entity.attributes
    if not entity.table.spread_by:
        return None
    if field.schema_field.key is not None:
        inputs = arguments
    elif "where" in arguments:
        inputs = dict(_equalities(arguments["where"]))
    else:
        inputs = next(iter(arguments["rows"]), {})
        attributes = attributes if entity.grants is None else entity.grants.inserted
    given = {Place(item.column, item.path): item for name, item in attributes.items() if inputs.get(name) is not None}
    return Router.of_row(
        entity.table, given, lambda place: stored_value(entity, given[place], inputs[given[place].name])
    )


def _equalities(where: Arguments) -> Iterator[tuple[str, object]]:
    for name, test in where.items():
        if name == "and":
            for inner in test or ():
                yield from _equalities(inner)
        elif isinstance(test, dict) and "eq" in test:
            yield name, test["eq"]
