"""The cache between requests: schemas, the documents parsed with each schema, and persisted texts by their hash.

catalog + known fields + limits + resolvers  ->  CachedSchema  ->  text  ->  operations  ->  plans (operations.py)
"""

from __future__ import annotations

import threading
from collections.abc import Hashable, Iterable
from functools import lru_cache, partial
from typing import TYPE_CHECKING

import msgspec
from graphql import GraphQLError

from phantomdb.plugin import (
    Bounded,
    FieldTypes,
    Inherited,
    InvalidParameterValue,
    KnownFields,
    QueryEngine,
    Rights,
    Table,
    rights_of,
)

from .errors import BAD_USER_INPUT, NOT_PERSISTED, RequestError
from .fields.resolvers import RUN, Resolver
from .lifting import DocumentLifter, LiftedDocument
from .limits import Limits
from .operations import Operation, Request, read_operations
from .python.types import require_distinct_names
from .schema.base import Audience
from .schema.builder import Schema
from .stored import StoredOperations, digest_of

if TYPE_CHECKING:
    from phantomdb.plugin import Catalog, RowTransaction, Session

SCHEMAS = "request.graphql.schemas"  # a setting by which a remote session closes all other schemas to its GraphQL
CACHED_TEXTS = 1000  # documents of one schema; texts by their hash
CACHED_CHARACTERS = 100_000  # of a document; longer ones are not cached: their syntax trees are large
CACHED_VERSIONS = 4  # of the schema of one audience: transactions may see different catalogs
CACHED_SCHEMAS = 100  # of all audiences


class CachedSchema:
    """A schema, and the documents parsed with it."""

    def __init__(self, schema: Schema) -> None:
        self.schema = schema
        self.forget_documents()

    def forget_documents(self) -> None:
        self.schema.cached_bytes = 0
        self.documents: Bounded[str, dict[str, Operation]] = Bounded(CACHED_TEXTS)
        self._lifter = DocumentLifter(self.schema)
        # the requests of lifted queries without variables, by text and name of the operation
        self.requests: Bounded[tuple[str, str | None], tuple[Operation, Request]] = Bounded(CACHED_TEXTS)

    def operations(self, text: str) -> dict[str, Operation]:
        """Raises RequestError if the text is no valid document."""
        parsed = self.documents.get(text)
        if parsed is None:
            parsed = read_operations(self.schema, text)
            if len(text) <= CACHED_CHARACTERS:
                self.documents.put(text, parsed)
        return parsed

    def lifted(self, text: str) -> LiftedDocument | None:
        """The operations of all documents that differ only in their values; None: the text has to be parsed as it
        is."""
        return None if text in self.documents else self._lifter.lift(text)

    def parsed(self, text: str) -> LiftedDocument | None:
        """The operations of a text, if they are to be had without parsing."""
        operations = self.documents.get(text)
        return self._lifter.lift(text, may_parse=False) if operations is None else LiftedDocument(operations, {})

    def read_any(self, path: tuple[str, ...]) -> None:
        """Reads a field with any type from now on: a document has another type there than the schema says."""
        self.schema.untyped.add(path)
        self.requests.clear()


class GraphqlCache(Inherited):
    """The cache of one database, shared by all sessions."""

    def __init__(self, engine: QueryEngine) -> None:
        self._fields = FieldTypes(engine)
        self._document_bytes = engine.store.options.plan_bytes  # of one schema, by estimate; then all are forgotten
        self._mutex = threading.Lock()
        self._schemas: Bounded[tuple[Audience, Hashable], CachedSchema] = Bounded(CACHED_SCHEMAS)
        self._committed: Bounded[Audience, CachedSchema] = Bounded(CACHED_SCHEMAS)  # of the last catalog seen
        self._resolvers: dict[tuple[str, str, str], Resolver] = {}
        self._announced: Bounded[str, str] = Bounded(CACHED_TEXTS)  # by SHA-256: texts that came with theirs
        self.stored = StoredOperations()
        self.limits: Limits | None = None  # that the program has set for all sessions

    # ---------------------------------------------------------------- schemas

    def of(self, session: Session, limits: Limits, *, is_new: bool = False) -> CachedSchema:
        """The schema for the session's next request. Outside a transaction it may be out of date: then running the
        request raises StalePlan, and `is_new` reads the catalog again."""
        audience = _audience(session, limits)
        if session.transaction_state.rows is not None:
            session.transaction_state.renew_for_read(session.transaction_state.rows)
            cached = self._schema_for(session.permanent_catalog(), audience, session.transaction_state.rows)
        elif (known := self._committed.get(audience)) is None or is_new or known.schema.has_collections:
            cached = self._committed.put(audience, self._schema_for(session.permanent_catalog(), audience, None))
        else:
            cached = known
        if cached.schema.cached_bytes > self._document_bytes:  # a client chooses how large its documents are
            cached.forget_documents()
        return cached

    def latest(self, session: Session, limits: Limits) -> CachedSchema | None:
        """The schema that of() has last returned to such a session outside a transaction."""
        return self._committed.get(_audience(session, limits))

    def _schema_for(self, catalog: Catalog, audience: Audience, rows: RowTransaction | None) -> CachedSchema:
        """The schema for a catalog and the fields that its collections have now."""
        with self._mutex:
            fields = self._fields.version(catalog)
            if rows is not None and rows.transaction.core.write_count:
                written = [self._fields.of(one, rows.unguarded).version for one in self._fields.collections(catalog)]
                fields = fields, tuple(written)
            key = audience, fields
            cached = self._schemas.get(key)
            if cached is None:
                before = next(
                    (item.schema for (other, _), item in reversed(self._schemas.items()) if other == audience), None
                )
                for old in [old for old in self._schemas if old[0] == audience][: 1 - CACHED_VERSIONS]:
                    del self._schemas[old]
                schema = Schema(
                    catalog,
                    audience,
                    partial(self._inferred_fields, rights_of(catalog, audience.role), rows),
                    list(self._resolvers.values()),
                    before,
                )
                cached = CachedSchema(schema)
            return self._schemas.put(key, cached)

    def _inferred_fields(self, rights: Rights, rows: RowTransaction | None, table: Table) -> KnownFields:
        """The fields that were found in documents would tell of hidden ones."""
        if rights.sees_all(table):
            return self._fields.of(table, rows and rows.unguarded)
        return KnownFields.declared(table)

    def add_resolvers(self, resolvers: Iterable[Resolver]) -> None:
        """Replaces those of the same names. Raises InvalidDefinition if two classes would have one name."""
        with self._mutex:
            after = self._resolvers | {resolver.key: resolver for resolver in resolvers}
            require_distinct_names(type_ for resolver in after.values() for type_ in resolver.used_types)
            self._resolvers = after
            self._schemas.clear()
            self._committed.clear()

    def pass_to(self, copy: QueryEngine) -> None:
        copy.shared(GraphqlCache, copy).add_resolvers(self._resolvers.values())

    # ---------------------------------------------------------------- persisted texts

    def text_of(
        self, text: str | None, extensions: object, limits: Limits, stored: StoredOperations, *, may_parse: bool = True
    ) -> str:
        """The text of a request; `extensions` may name it by a persistedQuery, as Apollo's clients do. May raise
        RequestError."""
        persisted = extensions.get("persistedQuery") if isinstance(extensions, dict) else None
        digest = persisted.get("sha256Hash") if isinstance(persisted, dict) else None
        if isinstance(digest, str):
            if (cached := stored.text(digest)) is not None:
                return cached
            if (cached := self._announced.get(digest)) is not None:
                text, digest = cached, None
        if text is None:
            raise RequestError(
                [GraphQLError("A request needs a query." if digest is None else "PersistedQueryNotFound")],
                NOT_PERSISTED,
            )
        if limits.persisted_only and not stored.has(text, may_parse=may_parse):
            raise RequestError([GraphQLError("Only persisted queries are run here.")], NOT_PERSISTED)
        if digest is not None:
            if digest != digest_of(text):
                raise RequestError(
                    [GraphQLError("The query has another SHA-256 than the request says.")], BAD_USER_INPUT
                )
            if len(text) <= CACHED_CHARACTERS:  # the client of a longer one is asked for it each time
                self._announced.put(digest, text)
        return text


def _audience(session: Session, limits: Limits) -> Audience:
    identity, settings = session.identity, session.settings
    schemas = identity.exposed_schemas
    if RUN.get(None) is not None:  # the text is not the user's, but that of a field's code
        schemas = None
    elif schemas is None and (setting := settings.values.get(SCHEMAS)):
        schemas = _schemas_in(setting)
    return Audience(session.name, identity.role, settings.search_path, limits, schemas, session.engine.functions)


@lru_cache(maxsize=64)
def _schemas_in(setting: str) -> frozenset[str]:
    try:
        return msgspec.json.decode(setting, type=frozenset[str])
    except msgspec.DecodeError as error:
        raise InvalidParameterValue(f"{SCHEMAS} must be a JSON array of names: {error}") from None
