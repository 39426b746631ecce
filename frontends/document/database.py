"""A database as PyMongo has it: its collections by name.

Calls run in the session of the thread that makes them, or in the transaction given as `session`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from bson.json_util import RELAXED_JSON_OPTIONS, dumps, loads

from phantomdb.frontends.document import sharding
from phantomdb.frontends.document.collation import document_of, locale_of
from phantomdb.frontends.document.collection import Collection
from phantomdb.frontends.document.cursor import refuse_collation
from phantomdb.frontends.document.errors import CommandNotSupported, NamespaceExists, NamespaceNotFound
from phantomdb.frontends.document.filters.compiler import compile_filter
from phantomdb.frontends.document.filters.validators import Validator
from phantomdb.frontends.document.indexes.definitions import id_definition
from phantomdb.frontends.document.stages.compiler import Pipeline
from phantomdb.frontends.document.storage.names import create, find, is_listed, schemas
from phantomdb.frontends.document.storage.tables import default_locale
from phantomdb.frontends.document.watching import ChangeStream
from phantomdb.plugin.ddl import Change, create_index, set_validator

if TYPE_CHECKING:
    from phantomdb.plugin.rows import RowTransaction
    from phantomdb.plugin.sessions import Session, Transaction


# Options of create_collection() that have their default value.
_USUAL = (
    ("capped", False),
    ("validationLevel", "strict"),
    ("validationAction", "error"),
    ("changeStreamPreAndPostImages", {"enabled": True}),
    ("changeStreamPreAndPostImages", {"enabled": False}),
)


class DocumentDatabase:
    """`session`: gives the core session of the calling thread."""

    def __init__(self, session: Callable[[], Session]) -> None:
        self._session = session

    def __eq__(self, other: object) -> bool:
        return isinstance(other, DocumentDatabase) and self._session == other._session

    def __hash__(self) -> int:
        return hash(self._session)

    @property
    def name(self) -> str:
        return self._session().name

    def collection(self, name: str) -> Collection:
        """A collection, or a SQL table as one. It need not exist: the first document creates it."""
        return Collection(self, name)

    get_collection = __getitem__ = collection

    def list_collection_names(
        self, session: Transaction | None = None, filter: Mapping[str, Any] | None = None, comment: Any = None
    ) -> list[str]:
        """The names of collections and SQL tables."""
        return [description["name"] for description in self.list_collections(session, filter)]

    def list_collections(
        self, session: Transaction | None = None, filter: Mapping[str, Any] | None = None, comment: Any = None
    ) -> Iterator[dict[str, Any]]:
        core = self._core_session(session)
        wanted = compile_filter(filter)
        catalog = core.catalog
        names: dict[str, dict[str, Any]] = {}
        for schema in schemas(core, catalog):
            for table in catalog.tables(schema):
                if not is_listed(core, catalog, table):
                    continue
                options = {"validator": loads(table.validator)} if table.validator else {}
                if locale := default_locale(table):
                    options["collation"] = document_of(locale)
                names.setdefault(table.name, {"name": table.name, "type": "collection", "options": options})
        return iter([description for description in names.values() if wanted.matches(description)])

    def create_collection(
        self,
        name: str,
        *,
        session: Transaction | None = None,
        check_exists: bool | None = True,
        validator: Mapping[str, Any] | None = None,
        shard_key: Mapping[str, Any] | None = None,
        collation: Any = None,
        **options: Any,
    ) -> Collection:
        """Creates a collection. `validator`: a filter, mostly {"$jsonSchema": ...}, that all documents written from
        then on must match. `shard_key`: {"_id": "hashed"} spreads it over the groups of a cluster. `collation`: of its
        _id, and of all indexes and calls that name none. NamespaceExists, a CollectionInvalid: the name is taken."""
        for option, value in options.items():
            if value is not None and (option, value) not in _USUAL:
                raise CommandNotSupported(f"create_collection: the option {option}={value!r} is not supported")
        core, locale = self._core_session(session), locale_of(collation)

        def work(rows: RowTransaction) -> None:
            if find(core, rows.catalog, name) is not None:
                raise NamespaceExists(f"collection {name} already exists")
            table = create(core, rows, name, validator_text(validator))
            if locale:
                core.define(rows, lambda catalog: create_index(catalog, table.id, id_definition(table, locale)))
            if shard_key is not None:
                sharding.shard(core, rows, table, shard_key)

        core.run(work)
        return self.collection(name)

    def command(
        self, command: str | Mapping[str, Any], value: Any = 1, session: Transaction | None = None, **more: Any
    ) -> dict[str, Any]:
        """Runs collMod, which changes the validator of a collection, shardCollection, unshardCollection or ping.
        CommandNotSupported: another command."""
        document = {command: value, **more} if isinstance(command, str) else {**command, **more}
        name = next(iter(document))
        if name == "ping":
            return {"ok": 1.0}
        if name in sharding.COMMANDS:
            return sharding.run_command(self._core_session(session), document)
        if name != "collMod" or set(document) != {"collMod", "validator"}:
            raise CommandNotSupported(f"the command {name} is not supported, or an option of it: {', '.join(document)}")
        core = self._core_session(session)

        def work(rows: RowTransaction) -> None:
            table = find(core, rows.catalog, document["collMod"])
            if table is None:
                raise NamespaceNotFound(f"ns does not exist: {document['collMod']}")
            text = validator_text(document["validator"])
            core.define(rows, lambda catalog: Change(set_validator(catalog, table.id, text)))

        core.run(work)
        return {"ok": 1.0}

    def drop_collection(
        self, name_or_collection: str | Collection, session: Transaction | None = None, comment: Any = None
    ) -> None:
        """Drops a collection; has no effect if there is none."""
        target = name_or_collection
        (self.collection(target) if isinstance(target, str) else target).drop(session)

    def watch(
        self,
        pipeline: Pipeline | None = None,
        full_document: str | None = None,
        resume_after: Mapping[str, Any] | None = None,
        max_await_time_ms: int | None = None,
        batch_size: int | None = None,
        collation: Any = None,
        start_at_operation_time: Any = None,
        session: Transaction | None = None,
        start_after: Mapping[str, Any] | None = None,
        comment: Any = None,
        full_document_before_change: str | None = None,
        show_expanded_events: bool | None = None,
        *,
        is_everywhere: bool = False,
    ) -> ChangeStream:
        """Collection.watch() for all collections of the database, or of every one."""
        refuse_collation("watch", collation)
        return ChangeStream(
            self._core_session(None),
            None,
            None,
            pipeline,
            full_document,
            full_document_before_change,
            resume_after or start_after,
            start_at_operation_time,
            max_await_time_ms,
            is_everywhere,
        )

    def _core_session(self, transaction: Transaction | None) -> Session:
        """The session in which a call runs."""
        if transaction is None:
            return self._session()
        if not hasattr(transaction, "frontend"):
            raise TypeError("session must be a transaction: with db.transaction() as txn: ...(..., session=txn)")
        inside: DocumentDatabase = transaction.frontend("document")
        return inside._session()


def validator_text(validator: Mapping[str, Any] | None) -> str:
    """A validator as the catalog stores it. Raises the errors of a filter."""
    if not validator:
        return ""
    Validator(validator)
    return dumps(validator, json_options=RELAXED_JSON_OPTIONS)
