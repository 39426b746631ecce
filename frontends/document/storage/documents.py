"""The documents of one table inside one transaction: find, insert, replace, remove.

    PlainDocuments      a collection, from dict to bytes and back in one call
    RowDocuments        any table, by rows of Python's values: SQL tables, foreign keys, capped collections, and the
                        errors for users

Both write through the row writer. After NotPlain or any other failure of PlainDocuments, the caller undoes the changes
and runs the same call with RowDocuments. Nothing here begins or ends a transaction."""

from __future__ import annotations

import itertools
import struct
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from typing import TYPE_CHECKING

from bson import ObjectId
from msgspec import Struct

from phantomdb.frontends.document import values
from phantomdb.frontends.document.errors import BadValue, ConstraintFailure, DuplicateKey, ShardKeyNotFound
from phantomdb.frontends.document.expressions.base import CHECK
from phantomdb.frontends.document.filters.compiler import TRUE, Filter
from phantomdb.frontends.document.indexes.access import NATURAL, Sort, choose
from phantomdb.frontends.document.indexes.ties import in_order
from phantomdb.frontends.document.paths import get
from phantomdb.frontends.document.scores import ANY_SCORE, TEXT_SCORE, scored
from phantomdb.frontends.document.search.indexes import text_index
from phantomdb.frontends.document.search.text import key_values
from phantomdb.frontends.document.sorting import compile_sort_key
from phantomdb.frontends.document.storage.sizes import bson_size, check_size
from phantomdb.frontends.document.storage.tables import ID, DocumentTable
from phantomdb.frontends.document.values import Document
from phantomdb.plugin import (
    AccessPath,
    EntryReader,
    IntegrityViolation,
    Matcher,
    PhantomError,
    Row,
    RowStore,
    RowTransaction,
    UniqueViolation,
    document_search,
    size_of,
    utc_now,
)
from phantomdb.query._ext.rows.documents import COUNT, ROWS, DocumentScan
from phantomdb.query.tables.collections import SHARD_KEY, with_old_times

if TYPE_CHECKING:
    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.frontends.document.arguments import Hint
    from phantomdb.plugin import Index, Phrases, QueryEngine
    from phantomdb.query._ext.rows.writing import DocumentWriter

FIRST_BATCH = 20  # documents read at once: few at first, then more
MOST_BATCH = 1000
FEW_MATCHES = 1000  # of a filter, for which a search asks an ordinary index first
_ALL = (1 << 31) - 1


class NotPlain(PhantomError):
    """Only RowDocuments can run the call."""


class Match(Struct):
    """A document that matched, and its row key. `data`: the encoded document, in a collection without the _id. `row`:
    the values of its row, if RowDocuments has read them. `position`: the element that `$` means in an update or
    projection. `score`: by $text."""

    row_key: bytes
    document: Document
    position: int
    row: Row | None = None
    data: bytes = b""
    score: float | None = None

    def __sizeof__(self) -> int:
        return size_of((self.row_key, self.document, self.row, self.data))

    @property
    def scored(self) -> Document:
        """The document for what may read its $meta."""
        return self.document if self.score is None else scored(self.document, TEXT_SCORE, self.score)


_HEAD = struct.Struct("<qId")  # position, length of the row key, score or -1


def _pack(match: Match) -> bytes:
    return (
        _HEAD.pack(match.position, len(match.row_key), -1 if match.score is None else match.score)
        + match.row_key
        + match.data
    )


def _is_by_score(sort: Sequence[tuple[str, object]]) -> bool:
    return sort[0][1] in ({"$meta": TEXT_SCORE}, {"$meta": ANY_SCORE})


class Documents:
    """Base of both. Each call creates one, and ends its changes with `finish()`."""

    hides_rows = False  # or columns, from the session's role
    has_policies = False  # for that role
    core: TransactionCore

    def __init__(self, engine: QueryEngine, table: DocumentTable) -> None:
        self.engine, self.table = engine, table
        self.changed_count = 0
        self.examined_count = 0  # documents read
        self.first_batch = FIRST_BATCH
        self.check: Callable[[], None] | None = None  # called regularly while reading; may raise

    def aim(self, command: str, update: object = None) -> None:
        """Says that the documents found from now on are for an "update", which is given, or a "delete"."""

    def find(self, filter_: Filter, sort: Sort = (), limit: int = 0, hint: Hint = None) -> Iterator[Match]:
        """The matching documents, as they are at the call, in the order of `sort`, up to `limit`."""
        if filter_.text is not None:
            return self._find_text(filter_, sort, limit, hint)
        return self.find_by(self.access_path(filter_, sort, limit, hint), filter_, sort, limit)

    def find_by(self, access: AccessPath, filter_: Filter, sort: Sort = (), limit: int = 0) -> Iterator[Match]:
        """find() without $text, by an access path that has all matches."""
        if not sort or access.is_sorted:
            self.first_batch = min(limit or FIRST_BATCH, FIRST_BATCH)
            matches = self.read(access, filter_)
            return matches if access.ties is None else in_order(access.ties, matches, self.table.operands, self.sorted)
        key = compile_sort_key(self.table.operands.sort(sort))
        wanted = [path.partition(".")[0] for path, _ in sort]
        return self.sorted(self.read(access, filter_, wanted), lambda match: key(match.document), limit)

    def sorted(self, matches: Iterator[Match], key: Callable[[Match], object], limit: int = 0) -> Iterator[Match]:
        """The documents in the order of their keys, up to `limit`."""
        return self.engine.workspace.sort(matches, key, _pack, self._unpack, limit)

    def _keep_time(self, filter_: Filter) -> None:
        """Lets expressions and regular expressions check the time, since one document may take long."""
        if self.check is not None:
            filter_.variables[CHECK] = self.check

    def _unpack(self, packed: bytes) -> Match:
        """The inverse of _pack()."""
        position, size, score = _HEAD.unpack_from(packed)
        row_key, data = packed[_HEAD.size : _HEAD.size + size], packed[_HEAD.size + size :]
        return Match(row_key, self.whole(row_key, data), position, None, data, None if score < 0 else score)

    def documents(self, access: AccessPath, filter_: Filter, sort: Sort, skip: int, limit: int) -> Iterator[Document]:
        """A page of find_by(), without row keys and positions."""
        end = skip + limit if limit else 0
        matches = itertools.islice(self.find_by(access, filter_, sort, end), skip, end or None)
        return (match.document for match in matches)

    def access_path(self, filter_: Filter, sort: Sort = (), limit: int = 0, hint: Hint = None) -> AccessPath:
        raise NotImplementedError

    def read(self, access: AccessPath, filter_: Filter, wanted: Sequence[str] | None = None) -> Iterator[Match]:
        """Reads an access path in its order. `wanted`: the fields that the documents need to have; None: all."""
        if not access.parts:
            yield from self.read_single(access, filter_, wanted)
        seen: set[bytes] = set()
        for part in access.parts:
            for match in self.read_single(part, filter_, wanted):
                if match.row_key not in seen:
                    seen.add(match.row_key)
                    yield match

    def read_single(self, access: AccessPath, filter_: Filter, wanted: Sequence[str] | None) -> Iterator[Match]:
        """read() for an access path without parts."""
        raise NotImplementedError

    def whole(self, row_key: bytes, data: bytes) -> Document:
        """The document of a Match, with all fields."""
        raise NotImplementedError

    def count(self, filter_: Filter, hint: Hint = None) -> int:
        return sum(1 for _ in self.find(filter_, (), 0, hint))

    # ---- searching

    def entry_reader(self, index: Index) -> EntryReader:
        """Returns a reader for one search of an index. The caller closes it."""
        return EntryReader(self.core, self.check)

    def require_fields_of(self, filter_: Filter, sort: Sort = ()) -> None:
        """Raises InsufficientPrivilege unless the session's role may read the table, and these fields."""

    def at_keys(self, row_keys: Iterable[bytes]) -> AccessPath:
        prefix = self.table.layout.keys.prefix
        return AccessPath(ranges=[(prefix + key, prefix + key + b"\0") for key in row_keys])

    def few_keys(self, filter_: Filter) -> set[bytes] | None:
        """The row keys of all documents that may match, if an ordinary index narrows them down to few."""
        if not (filter_.conjuncts or filter_.choices):
            return None
        access = self.access_path(filter_)
        entries = access.few_entries(self.core, FEW_MATCHES)
        return None if entries is None else access.row_keys(self.table.layout, entries)

    def read_ranked(
        self, ranking: Iterable[tuple[float, bytes]], filter_: Filter, among: Container[bytes] | None
    ) -> Iterator[tuple[float, Match]]:
        """The matching documents for some (rank, row key), in that order. `among`: the only keys worth reading."""
        self.require_fields_of(filter_)
        self._keep_time(filter_)
        wanted, size = (item for item in ranking if among is None or item[1] in among), self.first_batch
        while ranks := {row_key: rank for rank, row_key in itertools.islice(wanted, size)}:
            for match in self.read_single(self.at_keys(ranks), filter_, None):
                if self.check is not None:
                    self.check()
                yield ranks[match.row_key], match
            size = min(size + FIRST_BATCH, MOST_BATCH)

    def read_keys(self, row_keys: Sequence[bytes], filter_: Filter) -> Iterator[Match]:
        """Yields the documents with these row keys that match the filter."""
        if filter_.text is None:
            return self.read(self.at_keys(row_keys), filter_)
        return self._by_text(filter_, set(row_keys))

    def _find_text(self, filter_: Filter, sort: Sort, limit: int, hint: Hint) -> Iterator[Match]:
        if hint is not None or NATURAL in dict(sort):
            raise BadValue("$text is not allowed with a hint, or with the $natural sort order")
        self.require_fields_of(filter_, sort)
        self.first_batch = min(limit or FIRST_BATCH, FIRST_BATCH)
        matches = self._by_text(filter_, self.few_keys(filter_))
        if not sort:
            return matches
        key = compile_sort_key(self.table.operands.sort(sort))
        if not _is_by_score(sort):
            return self.sorted(matches, lambda match: key(match.scored), limit)
        ties = (group for _, group in itertools.groupby(matches, lambda match: match.score))
        if len(sort) > 1:
            ties = (self.sorted(group, lambda match: key(match.scored), limit) for group in ties)
        return itertools.chain.from_iterable(ties)

    @contextmanager
    def _text_search(self, filter_: Filter) -> Iterator[Phrases]:
        assert filter_.text is not None
        index = text_index(self.table.table)
        with closing(self.entry_reader(index)) as reader:
            equal = key_values(index, filter_)
            texts = document_search("$text").texts(self.engine, reader, self.table.layout, index, self.has_policies)
            yield texts.phrases(filter_.text, equal)

    def _by_text(self, filter_: Filter, among: Container[bytes] | None) -> Iterator[Match]:
        """The matches of a filter with $text, the best first. Those of other clauses of an $or have the score 0."""
        seen = set()
        with self._text_search(filter_) as search:
            for rank, match in self.read_ranked(search.ranked(), filter_, among):
                if search.matches(match.document):
                    match.score = -rank
                    seen.add(match.row_key)
                    yield match
        for match in () if filter_.otherwise is None else self.find(filter_.otherwise):
            if match.row_key not in seen and (among is None or match.row_key in among):
                match.score = 0.0
                yield match

    # ---- writing

    def insert(self, document: Mapping[str, object], *, validates: bool = True) -> object:
        """Adds a document and returns its _id, which is generated if missing. Raises DuplicateKey or
        DocumentValidationFailure."""
        raise NotImplementedError

    def replace(self, match: Match, document: Document, *, validates: bool = True) -> bool:
        """Replaces a document by another with the same _id; False: they are equal."""
        raise NotImplementedError

    def as_stored(self, document: Document) -> Document:
        """What insert() or replace() has just stored for `document`, with what defaults and triggers have added."""
        return document

    def remove(self, match: Match) -> bool:
        """Deletes a document. Returns False if a trigger has kept it."""
        raise NotImplementedError

    def insert_all(self, documents: Sequence[Mapping[str, object]]) -> list[object]:
        """insert() of each, without validation."""
        return [self.insert(document, validates=False) for document in documents]

    def finish(self) -> None:
        """Runs the checks that need all changes."""

    def mark(self) -> int:
        """A savepoint between finished changes, for rollback_to()."""
        raise NotImplementedError

    def rollback_to(self, mark: int) -> None:
        raise NotImplementedError

    def explain(self, filter_: Filter, sort: Sort, limit: int, hint: Hint) -> Document:
        """A short form of MongoDB's answer: the chosen access path, and how many documents it examines."""
        table = self.table.table
        plan: Document
        if filter_.text is None:
            access = self.access_path(filter_, sort, limit, hint)
            plan, described = self._stage(access), access.describe(table)
        else:
            access, name = (
                AccessPath(is_sorted=bool(sort) and _is_by_score(sort)),
                self.table.index_name(text_index(table)),
            )
            plan, described = {"stage": "TEXT_MATCH", "indexName": name}, f"index {name}, ranked"
        if access.parts:
            plan = {"stage": "OR", "inputStages": list(map(self._stage, access.parts))}
        if plan["stage"] != "COLLSCAN":
            plan = {"stage": "FETCH", "inputStage": plan}
        if sort and not access.is_sorted:
            plan = {"stage": "SORT", "sortPattern": dict(sort), "inputStage": plan}
        count = sum(1 for _ in itertools.islice(self.find(filter_, sort, limit, hint), limit or None))
        return {
            "queryPlanner": {"namespace": table.name, "winningPlan": plan, "access": described},
            "executionStats": {"nReturned": count, "totalDocsExamined": self.examined_count},
            "ok": 1.0,
        }

    def _stage(self, access: AccessPath) -> Document:
        plan: Document = {"stage": "COLLSCAN", "direction": "backward" if access.is_reverse else "forward"}
        if access.index is not None or access.ranges != [self.table.layout.range()]:
            index = None if access.index is None else access.index.index
            plan |= {
                "stage": "IXSCAN",
                "indexName": self.table.index_name(index),
                "keyPattern": dict(self.table.stored_keys(index)),
                "ranges": len(access.ranges),
            }
        return plan

    def validate(self, document: Document, validates: bool, old: Document | None = None) -> None:
        check_size(document, old)
        if validates and self.table.validator is not None:
            self.table.validator.enforce(self.table.table, document, old)


class RowDocuments(Documents):
    """Any table."""

    def __init__(self, store: RowStore, engine: QueryEngine, table: DocumentTable) -> None:
        super().__init__(engine, table)
        self.store, self.log, self.core = store, store.log, store.rows.transaction.core
        self._written: list[Document] = []  # since the last finish()
        self._filters: tuple[Filter, Filter] | None = None  # the last one, as given and as converted

    def _converted(self, filter_: Filter) -> Filter:
        if self._filters is None or self._filters[0] is not filter_:
            self._filters = filter_, self.table.converted(filter_)
        return self._filters[1]

    def access_path(self, filter_: Filter, sort: Sort = (), limit: int = 0, hint: Hint = None) -> AccessPath:
        self._keep_time(filter_)
        return choose(self, self._converted(filter_), sort, limit, hint)

    def read_single(self, access: AccessPath, filter_: Filter, wanted: Sequence[str] | None) -> Iterator[Match]:
        test, encoded = self._converted(filter_).matcher.find, self.table.encoded
        for row_key, row in self.store.read(access):
            self.examined_count += 1
            if self.check is not None and (filter_.calls_python or self.examined_count % MOST_BATCH == 0):
                self.check()
            data = encoded(row_key, row)
            position = test(data)
            if position is not None:
                yield Match(row_key, values.decode(data), position, row, data)

    def whole(self, row_key: bytes, data: bytes) -> Document:
        return values.decode(data)

    # ---- writing

    def insert(self, document: Mapping[str, object], *, validates: bool = True) -> object:
        added: Document = {ID: document[ID], **document} if ID in document else self.table.with_id(document)
        self.validate(added, validates)
        with translated(self.table, added):
            row = self.store.insert(self.table.row(added, None), 0 if self.log is None else bson_size(added))
        self.changed_count += 1
        return self.table.identity(added, row)

    def replace(self, match: Match, document: Document, *, validates: bool = True) -> bool:
        row = self._row(match)
        if row is None or values.encode(document) == values.encode(match.document):
            return False
        self.validate(document, validates, match.document)
        with translated(self.table, document):
            new = self.table.row(document, row)
            if not self.store.update(match.row_key, row, new, 0 if self.log is None else bson_size(document)):
                return False
        self._written = [document, *self._written[:1]]
        self.changed_count += 1
        return True

    def as_stored(self, document: Document) -> Document:
        if self.store.last is None or self.table.table.is_flexible:
            return document
        return values.decode(self.table.encoded(*self.store.last))

    def remove(self, match: Match) -> bool:
        row = self._row(match)
        if row is not None:
            with translated(self.table):
                if not self.store.delete(match.row_key):
                    return False
            self.changed_count += 1
        return True

    def fit_to_cap(self, *, is_logged: bool) -> None:
        with translated(self.table):
            self.store.fit_to_cap(self.table.size_of, is_logged=is_logged)

    def _row(self, match: Match) -> Row | None:
        """The current row of a match; None: it was removed meanwhile."""
        return self.store.rows.get(self.table.layout, match.row_key) if match.row is None else match.row

    def finish(self) -> None:
        with translated(self.table, self._written[0] if len(self._written) == 1 else None):
            self.store.finish()
        self._written.clear()

    def mark(self) -> int:
        return self.core.mark()

    def rollback_to(self, mark: int) -> None:
        self.store.rollback_to(mark)


class PlainDocuments(Documents):
    """A collection without foreign keys. `core`: the open transaction. `rows`: the same transaction if it has several
    calls, whose clock decides for all of them which documents have expired. Without a `writer` it only reads."""

    def __init__(
        self,
        core: TransactionCore,
        engine: QueryEngine,
        table: DocumentTable,
        rows: RowTransaction | None = None,
        writer: DocumentWriter | None = None,
    ) -> None:
        super().__init__(engine, table)
        if table.plain is None:
            raise NotPlain
        self.core, self.plain, self._writer = core, table.plain, writer
        self._clock = utc_now if rows is None else lambda: rows.now

    def access_path(self, filter_: Filter, sort: Sort = (), limit: int = 0, hint: Hint = None) -> AccessPath:
        self._keep_time(filter_)
        return choose(self, filter_, sort, limit, hint)

    def scan(self, access: AccessPath, filter_: Filter, wanted: Sequence[str] | None = None) -> DocumentScan:
        """The scan of an access path without parts; `wanted`: as for read()."""
        index = None if access.index is None else access.index.keys.codec
        ranges = access.ranges[::-1] if access.is_reverse else access.ranges
        return DocumentScan(
            self.plain,
            self.core,
            self._matcher(filter_),
            index,
            ranges,
            access.is_reverse,
            access.may_repeat,
            wanted,
            self.check,
        )

    def _matcher(self, filter_: Filter) -> Matcher | None:
        if (expiry := self.table.layout.expiry) is not None:
            alive = expiry.alive_tree(self._clock())
            if alive is not None:
                return filter_.matcher_of(("and", alive, filter_.tree))
        return filter_.matcher if filter_.tree != TRUE else None

    def find(self, filter_: Filter, sort: Sort = (), limit: int = 0, hint: Hint = None) -> Iterator[Match]:
        if filter_.is_id and hint is None and self.table.layout.expiry is None:
            entry = self.plain.get(self.core, filter_.equalities[0][1], ROWS)
            return iter(()) if entry is None else iter((Match(entry[0], entry[2], -1, None, entry[1]),))
        return super().find(filter_, sort, limit, hint)

    def documents(self, access: AccessPath, filter_: Filter, sort: Sort, skip: int, limit: int) -> Iterator[Document]:
        if access.parts or access.ties or (sort and not access.is_sorted):
            return super().documents(access, filter_, sort, skip, limit)
        return self._documents(self.scan(access, filter_), skip, limit)

    def _documents(self, scan: DocumentScan, skip: int, limit: int) -> Iterator[Document]:
        if skip and scan.fetch(skip, COUNT) < skip:
            return
        size, left = FIRST_BATCH, limit or _ALL
        while left:
            batch = scan.fetch(min(size, left))
            if not batch:
                return
            yield from batch
            left -= len(batch)
            size = min(size * 4, MOST_BATCH)

    def whole(self, row_key: bytes, data: bytes) -> Document:
        return self.plain.decode(row_key, data)

    def read_single(self, access: AccessPath, filter_: Filter, wanted: Sequence[str] | None) -> Iterator[Match]:
        scan, size, before = self.scan(access, filter_, wanted), self.first_batch, self.examined_count
        is_more = True
        while is_more:
            batch = scan.fetch(size, ROWS)
            is_more, self.examined_count = bool(batch), before + scan.examined_count
            for row_key, data, document, position in batch:
                yield Match(row_key, document, position, None, data)
            size = min(size * 4, MOST_BATCH)

    def count(self, filter_: Filter, hint: Hint = None) -> int:
        if filter_.text is not None:
            is_alone = hint is None and filter_.otherwise is None and self._matcher(filter_) is None
            with self._text_search(filter_) as search:
                return search.count() if is_alone and search.is_exact else super().count(filter_, hint)
        access = self.access_path(filter_, (), 0, hint)
        return (
            sum(1 for _ in self.read(access, filter_, ()))
            if access.parts
            else int(self.scan(access, filter_).fetch(_ALL, COUNT))
        )

    @property
    def writer(self) -> DocumentWriter:
        if self._writer is None:
            raise NotPlain
        return self._writer

    def insert(self, document: Mapping[str, object], *, validates: bool = True) -> object:
        added: Document = (
            document
            if type(document) is dict and ID in document
            else ({ID: document[ID], **document} if ID in document else self.table.with_id(document))
        )
        self.table.check_id(added[ID])
        self.validate(added, validates)
        self.writer.insert(self.core, [added])
        self.changed_count += 1
        return added[ID]

    def insert_all(self, documents: Sequence[Mapping[str, object]]) -> list[object]:
        added: list[Document] = []
        for document in documents:
            if type(document) is not dict:
                raise NotPlain
            if ID not in document:
                document[ID] = ObjectId()
            self.table.check_id(document[ID])
            check_size(document)
            added.append(document)
        self.writer.insert(self.core, added)
        self.changed_count += len(added)
        return [document[ID] for document in added]

    def mark(self) -> int:
        return self.core.mark()

    def rollback_to(self, mark: int) -> None:
        self.core.rollback_to(mark)

    def replace(self, match: Match, document: Document, *, validates: bool = True) -> bool:
        if self.table.validator is not None and values.encode(document) == values.encode(match.document):
            return False
        self.validate(document, validates, match.document)
        changed = self.writer.replace(self.core, match.row_key, match.data, document, with_old_times)
        self.changed_count += changed
        return changed

    def remove(self, match: Match) -> bool:
        self.writer.delete(self.core, match.row_key, match.data)
        self.changed_count += 1
        return True


class translated:  # noqa: N801 - named as in contextlib; a class costs a third of a generator
    """Turns errors of constraints into PyMongo's, inside a `with` block."""

    __slots__ = ("_document", "_table")

    def __init__(self, table: DocumentTable, document: Document | None = None) -> None:
        self._table, self._document = table, document

    def __enter__(self) -> None:
        pass

    def __exit__(self, _class: object, error: BaseException | None, _traceback: object) -> None:
        if isinstance(error, UniqueViolation):
            raise _duplicate(self._table, error, self._document or {}) from error
        if isinstance(error, IntegrityViolation):
            raise (ShardKeyNotFound if error.constraint == SHARD_KEY else ConstraintFailure)(str(error)) from error


def _duplicate(table: DocumentTable, error: UniqueViolation, document: Document) -> DuplicateKey:
    index = table.table.index(error.constraint or "")
    keys = table.index_keys(index)
    by_path = {path: get(document, tuple(path.split("."))) for path, _ in keys}
    shown = {path: None if value is values.MISSING else value for path, value in by_path.items()}
    text = (
        f"E11000 duplicate key error collection: {table.table.name} index: {table.index_name(index)} dup key: "
        f"{shown if document and all(shown) else error.detail}"
    )
    return DuplicateKey(
        text,
        {
            "ok": 0.0,
            "errmsg": text,
            "code": DuplicateKey.number,
            "index": 0,
            "codeName": DuplicateKey.code_name,
            "keyPattern": dict(keys),
            "keyValue": shown,
        },
    )
