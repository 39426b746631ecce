"""PostgreSQL's storage parameters, such as WITH (fillfactor = 70).

They have no effect. The catalog keeps them for dumps, and for tools that compare a schema with what they have declared.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from msgspec.structs import replace

from phantomdb.frontends.sql.definitions.nodes import option_text
from phantomdb.frontends.sql.definitions.steps import DdlContext
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import StorageParameters
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import InvalidParameterValue

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_NAMES = frozenset(
    """
    autosummarize buffering deduplicate_items fastupdate fillfactor gin_pending_list_limit log_autovacuum_min_duration
    oids pages_per_range parallel_workers toast_tuple_target user_catalog_table vacuum_index_cleanup
    vacuum_truncate""".split()
)


def is_storage_parameter(name: str) -> bool:
    return name in _NAMES or name.startswith("autovacuum_")


def bind_storage(ddl: DdlContext, parameters: Iterable[pg.DefElem]) -> StorageParameters:
    """Returns the parameters that the catalog keeps, which `oids` and those of TOAST are not, and leaves a notice for
    each. Raises InvalidParameterValue if PostgreSQL has none of that name."""
    kept = []
    for option in parameters:
        name = option["defname"]
        if not is_storage_parameter(name):
            raise InvalidParameterValue(f'unrecognized parameter "{name}"', position=option.get("location"))
        ddl.notice(f"{name} has no effect here")
        if name != "oids" and "defnamespace" not in option:
            kept.append((name, option_text(option)))
    return tuple(kept)


def with_storage(change: Change, storage: StorageParameters) -> Change:
    """Gives the table that the change has created its parameters."""
    return change._replace(catalog=alter_storage(change.catalog, change.created, storage).catalog)


def alter_storage(
    catalog: Catalog, table: int, named: StorageParameters, *, index: str = "", is_reset: bool = False
) -> Change:
    """SET or RESET for a table, or for its index or primary key with the name `index`."""

    def altered(old: StorageParameters) -> StorageParameters:
        others = tuple([(name, value) for name, value in old if name not in dict(named)])
        return others if is_reset else others + named

    before = catalog.table(table)
    if not index:
        after = replace(before, storage=altered(before.storage))
    elif (found := before.index(index)) is not None:
        after = before.with_index(replace(found, storage=altered(found.storage)))
    else:
        after = replace(before, primary_key_storage=altered(before.primary_key_storage))
    return Change(catalog if after == before else catalog.with_object(after))
