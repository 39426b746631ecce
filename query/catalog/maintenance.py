"""Whether a database has tables that need work in the background, answered without loading what tables need."""

from __future__ import annotations

from phantomdb.core._ext.storage.engine import Engine, KeySpace
from phantomdb.query.catalog.keys import CATALOG_PREFIX, MAINTENANCE, after

# The statistics that query/tables/maintenance.py reports, for databases where it does not run.
NO_MAINTENANCE: dict[str, object] = {
    "index_builds": [],
    "expired_rows_removed": 0,
    "expired_rows_kept": 0,
    "upkeep_error": None,
}


def needs_maintenance(engine: Engine) -> bool:
    """Whether there are indexes to complete or rows that expire. Reads one row."""
    return any(True for _ in KeySpace(engine, CATALOG_PREFIX).scan(MAINTENANCE, after(MAINTENANCE), False, 1))
