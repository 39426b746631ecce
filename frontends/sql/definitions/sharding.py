"""PARTITION BY HASH of CREATE TABLE, CREATE COLLECTION and ALTER TABLE, and REMOVE PARTITIONING.

PostgreSQL's grammar has no such actions of ALTER TABLE. extensions.py turns them into ADD CONSTRAINT ... UNIQUE and
DROP CONSTRAINT with a name that no user can write.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax.extensions import SHARD_KEY
from phantomdb.frontends.sql.syntax.parse import names_of
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.sharding import set_shard_columns
from phantomdb.query.catalog.work import Change
from phantomdb.query.errors import FeatureNotSupported

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg


def take_clause(node: pg.CreateStmt, notice: Callable[[str], object]) -> tuple[pg.CreateStmt, list[str]]:
    """Returns (the statement without its PARTITION BY HASH, the columns of that clause)."""
    clause = node.get("partspec")
    if clause is None or "HASH" not in clause["strategy"].upper():
        return node, []
    parts = [item["PartitionElem"] for item in clause["partParams"]]
    for part in parts:
        if "name" not in part or "collation" in part:
            raise FeatureNotSupported(
                "PARTITION BY HASH takes columns; store an expression in a generated column",
                position=part.get("location"),
            )
        if "opclass" in part:
            notice("an operator class has no effect in PARTITION BY HASH")
    table = node.copy()
    del table["partspec"]
    return table, [part["name"] for part in parts]


def sharded(create: Callable[[Catalog], Change], columns: list[str]) -> Callable[[Catalog], Change]:
    """Returns `create`, whose table is sharded by these columns, if there are any."""

    def apply(catalog: Catalog) -> Change:
        change = create(catalog)
        return change._replace(catalog=set_shard_columns(change.catalog, change.created, columns).catalog)

    return apply if columns else create


def sharding_action(command: pg.AlterTableCmd) -> list[str] | None:
    """Returns the columns of PARTITION BY HASH in ALTER TABLE; none for REMOVE PARTITIONING. Returns None if it is
    another action."""
    if command["subtype"] == "AT_AddConstraint" and (key := command["def"]["Constraint"]).get("conname") == SHARD_KEY:
        return names_of(key["keys"])
    return [] if command["subtype"] == "AT_DropConstraint" and command.get("name") == SHARD_KEY else None
