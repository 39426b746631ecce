"""Data definition for a frontend that has no statements for it: changes of the catalog as calls in a transaction.

Tables, schemas and other objects are given by their ids. Session.define() checks the rights and does the work on rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from phantomdb.query.catalog.alteration import set_validator
from phantomdb.query.catalog.collections import create_pipeline_view, replace_index, set_cap, set_validation
from phantomdb.query.catalog.constraints import create_index, drop_index, rename_index, set_expiry
from phantomdb.query.catalog.definition import collection, create_database, create_table
from phantomdb.query.catalog.kinds.dropping import drop_objects
from phantomdb.query.catalog.kinds.renaming import rename_object
from phantomdb.query.catalog.sharding import set_shard_columns
from phantomdb.query.catalog.work import Change
from phantomdb.query.roles import Role

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.constraints import IndexDefinition
    from phantomdb.query.catalog.objects import Index, PipelineView, Table
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.rows import RowTransaction


class Definitions:
    """The definitions of a session in the transaction of `rows`. Each raises InsufficientPrivilege if its role
    is below `least` and no owner. `check` gets each new catalog, and may refuse it by an error."""

    def __init__(
        self,
        session: Session,
        rows: RowTransaction,
        *,
        least: Role = Role.ADMIN,
        check: Callable[[Catalog], None] | None = None,
    ) -> None:
        self._session, self._rows, self._least, self._check = session, rows, least, check

    def _define(self, apply: Callable[[Catalog], Change]) -> Change:
        def checked(catalog: Catalog) -> Change:
            change = apply(catalog)
            if self._check is not None:
                self._check(change.catalog)
            return change

        return self._session.define(self._rows, checked, least=self._least)

    def create_database(self, name: str) -> None:
        self._define(lambda catalog: create_database(catalog, name))

    def drop(self, objects: Iterable[int], *, cascade: bool = False) -> None:
        ids = list(objects)
        self._define(lambda catalog: drop_objects(catalog, ids, cascade))

    def rename(self, table: int, name: str, indexes: Mapping[str, str]) -> None:
        """Renames a table, and in the same change some `indexes` of it, which are given by their present names."""

        def renamed(catalog: Catalog) -> Change:
            catalog = rename_object(catalog, table, name).catalog
            for old, new in indexes.items():
                catalog = rename_index(catalog, table, old, new)
            return Change(catalog)

        self._define(renamed)

    def shard(self, table: int, columns: Sequence[str]) -> None:
        """Partitions a table by the hash of these columns or fields; by none, it is no longer partitioned."""
        self._define(lambda catalog: set_shard_columns(catalog, table, columns))

    # ---------------------------------------------------------------- collections

    def create_collection(self, schema: int, name: str, validator: str = "") -> Table:
        change = self._define(lambda catalog: create_table(catalog, schema, collection(name, validator)))
        return self._rows.catalog.table(change.created)

    def set_validation(self, table: int, level: str, action: str, validator: str | None = None) -> None:
        """`validator` None: it stays as it is."""

        def changed(catalog: Catalog) -> Change:
            catalog = catalog if validator is None else set_validator(catalog, table, validator)
            return set_validation(catalog, table, level, action)

        self._define(changed)

    def set_cap(self, table: int, size: int, count: int = 0) -> None:
        self._define(lambda catalog: set_cap(catalog, table, size, count))

    def create_view(self, schema: int, name: str, source: str, pipeline: bytes, collation: str) -> None:
        self._define(lambda catalog: create_pipeline_view(catalog, schema, name, source, pipeline, collation))

    def replace_view(self, view: PipelineView) -> None:
        self._define(lambda catalog: Change(catalog.with_object(view)))

    # ---------------------------------------------------------------- indexes

    def create_index(self, table: int, definition: IndexDefinition) -> None:
        self._define(lambda catalog: create_index(catalog, table, definition))

    def replace_index(self, table: int, index: Index) -> None:
        """Gives an index of a collection other options. Raises UniqueViolation if it cannot become unique."""
        self._define(lambda catalog: replace_index(catalog, table, index))

    def set_expiry(self, table: int, index: str, ttl_s: float | None) -> None:
        self._define(lambda catalog: Change(set_expiry(catalog, table, index, ttl_s)))

    def drop_index(self, table: int, name: str) -> None:
        self._define(lambda catalog: drop_index(catalog, table, name))
