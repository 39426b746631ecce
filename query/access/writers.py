"""The definitions that a writer makes without a grant: collections, and temporary objects.

These have no owner, so their calls would pass for the admin's, which need no EXECUTE (calls.py).
"""

from __future__ import annotations

from collections.abc import Iterable

from phantomdb.query.access.calls import called_functions
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Database, Table, View
from phantomdb.query.catalog.rights import Rights, takes_grant


def require_definitions(rights: Rights, catalog: Catalog, items: Iterable[object]) -> None:
    """Raises InsufficientPrivilege unless the role may have defined these objects of the catalog."""
    for item in items:
        if isinstance(item, Table | View):
            database = catalog.objects[catalog.database_of(item)]
            assert isinstance(database, Database)
            rights.require("connect", database)
            require_calls_of_temporary(catalog, rights, item)


def require_calls_of_temporary(catalog: Catalog, rights: Rights, item: Table | View | None) -> None:
    """Raises InsufficientPrivilege if a temporary table or view calls a function that takes a grant, and the role has
    none."""
    if item is None or item.owned_by or catalog.schema_by_id(item.schema).name != TEMPORARY_SCHEMA:
        return
    triggered = [catalog.get(trigger.function) for trigger in item.triggers]
    for function in filter(takes_grant, (*called_functions(catalog, item), *triggered)):
        rights.require("execute", function)
