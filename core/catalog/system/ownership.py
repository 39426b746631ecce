"""The owners of objects and the rights on them, as the system tables show them."""
from __future__ import annotations

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.catalog.objects import CatalogObject
from phantomdb.core.catalog.system.oids import OWNER
from phantomdb.core.catalog.system.table import VirtualContext


def owned(_catalog: Catalog, _item: CatalogObject, prefix: str) -> dict[str, object]:
    """The columns for owner and rights, whose names begin with `prefix`."""
    return {f"{prefix}owner": OWNER, f"{prefix}acl": None}


def owner_name(context: VirtualContext, _item: CatalogObject) -> str:
    return context.user
