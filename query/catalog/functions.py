"""What calls a user's function."""

from __future__ import annotations

from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.kinds import describe
from phantomdb.query.catalog.objects import Support, Trigger
from phantomdb.query.plans import plan


def calls(value: object, function: int) -> bool:
    """Whether something in an object of the catalog calls the function."""
    return any(plan.called_routine(part) == function for part in parts(value))


def user_of_temporary(catalog: Catalog, schema: int) -> str | None:
    """An object outside of a session's own schema that calls a function in it."""
    functions = {function.id for function in catalog.functions(schema)}
    for item in catalog.objects.values() if functions else ():
        if getattr(item, "schema", schema) != schema and any(
            (part.function if isinstance(part, Trigger | Support) else plan.called_routine(part)) in functions
            for part in parts(item)
        ):
            return describe(item)
    return None
