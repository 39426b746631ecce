"""Cursors, which find() returns. A cursor reads nothing before its first document is requested.

It reads one snapshot, which it keeps open until its end, so that it can read documents one by one, however many there
are. Inside a transaction it reads the transaction's snapshot, with the writes made before the cursor started.

Over a view it runs a pipeline. A tailable cursor reads a new snapshot for each batch: tailing.py."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol, Self

from pymongo.cursor import CursorType
from pymongo.errors import InvalidOperation

from phantomdb.core._ext.support import require_thread
from phantomdb.frontends.document.collation import collated, document_of, each_collated, locale_of
from phantomdb.frontends.document.errors import (
    BadValue,
    CommandNotSupported,
    CommandNotSupportedOnView,
    OperationNotSupportedInTransaction,
    check_text,
)
from phantomdb.frontends.document.expressions.base import CHECK
from phantomdb.frontends.document.filters.compiler import Filter, compile_filter
from phantomdb.frontends.document.hints import CURSOR
from phantomdb.frontends.document.indexes.access import NATURAL
from phantomdb.frontends.document.pipelines import find_as_pipeline
from phantomdb.frontends.document.planning import plans
from phantomdb.frontends.document.planning.matches import path_to_few, too_many
from phantomdb.frontends.document.projections import Projection, compile_projection
from phantomdb.frontends.document.tailing import AWAIT_S, Batch, Tail
from phantomdb.frontends.document.values import Document
from phantomdb.query.support.hints import lead as add_hints

if TYPE_CHECKING:
    from phantomdb.frontends.document.arguments import CollationArgument, Hint, Transaction
    from phantomdb.frontends.document.calls.runner import CollectionRunner
    from phantomdb.frontends.document.storage.documents import Documents

SortArgument = str | Mapping[str, object] | Iterable[str | Sequence[object]]
# Arguments without effect: how servers keep and send results, and agree on an index.
_WITHOUT_EFFECT = {
    "no_cursor_timeout",
    "allow_partial_results",
    "comment",
    "allow_disk_use",
    "batch_size",
    "allowDiskUse",
    "batchSize",
    "commitQuorum",
    "noCursorTimeout",
    "allowPartialResults",
}


def sort_pairs(key: SortArgument, direction: Any = None) -> list[tuple[str, Any]]:
    """Turns a sort as PyMongo takes it (a name with a direction, names, pairs or a mapping) into pairs. Raises
    TypeError for anything else."""
    if isinstance(key, str):
        pairs = [(key, 1 if direction is None else direction)]
    elif isinstance(key, Mapping):
        pairs = list(key.items())
    else:
        items: Iterable[Any] = key
        pairs = []
        for item in items:
            match item:
                case str():
                    pairs.append((item, 1))
                case [name, order]:
                    pairs.append((name, order))
                case _:
                    raise TypeError(f"names, or pairs of a name and a direction, are expected, not {item!r}")
    for name, _ in pairs:
        if isinstance(name, str):
            check_text(name)
    return pairs


def refuse_collation(what: str, collation: CollationArgument) -> None:
    """Refuses every collation except "simple", which compares as PhantomDB does."""
    if locale_of(collation):
        raise CommandNotSupported(f"{what}: collation is not supported; text is compared by code point")


def locale_for(collation: CollationArgument, documents: Documents | None) -> str:
    """The collation of a call: that of its argument, or else that of the collection."""
    locale = None if collation is None else locale_of(collation)
    return locale if locale is not None else "" if documents is None else documents.table.locale


def _compiled(projection: Mapping[str, object] | Iterable[str] | None) -> Projection | None:
    return compile_projection(projection if projection is None or isinstance(projection, Mapping) else list(projection))


def _checked(collation: CollationArgument) -> Document | None:
    locale = locale_of(collation)
    return None if locale is None else document_of(locale)


def refuse_others(command: str, others: Mapping[str, object]) -> None:
    """Raises CommandNotSupported if one of the arguments is set and would have an effect in MongoDB."""
    for name, value in others.items():
        if value and name not in _WITHOUT_EFFECT:
            raise CommandNotSupported(f"{command}: the argument {name} is not supported")


class CursorSource(Protocol):
    """What a cursor uses of its Collection."""

    _runner: CollectionRunner

    def distinct(
        self,
        key: str,
        filter: Mapping[str, object] | None,
        *,
        session: Transaction | None,
        collation: CollationArgument,
    ) -> list[Any]: ...
    def aggregate(
        self,
        pipeline: list[Document],
        session: Transaction | None,
        let: Mapping[str, object] | None,
        *,
        hint: Hint,
        collation: CollationArgument,
        maxTimeMS: int | None,  # noqa: N803
    ) -> CommandCursor: ...
    def _read_on(self, query: Mapping[str, object], place: Sequence[int], count: int, wait_s: float) -> Batch: ...


class Cursor:
    """A cursor as PyMongo has it: iterate over it once."""

    def __init__(
        self,
        collection: CursorSource,
        filter: Mapping[str, object] | None = None,
        projection: Mapping[str, object] | Iterable[str] | None = None,
        skip: int = 0,
        limit: int = 0,
        sort: SortArgument | None = None,
        hint: Hint = None,
        max_time_ms: int | None = None,
        session: Transaction | None = None,
        let: Mapping[str, object] | None = None,
        collation: CollationArgument = None,
        cursor_type: int = CursorType.NON_TAILABLE,
        **others: object,
    ) -> None:
        if others:
            refuse_others("find", others)
        if cursor_type and cursor_type not in (CursorType.TAILABLE, CursorType.TAILABLE_AWAIT):
            raise CommandNotSupported(f"find: the cursor_type {cursor_type!r} is not supported")
        self.collection, self._session = collection, session
        self._type = cursor_type
        self._max_await_time_ms: int | None = None
        if filter is not None and not isinstance(filter, (dict, Mapping)):  # dict first: that test is fast
            raise TypeError(f"filter must be an instance of dict, not {type(filter).__name__}")
        self._projection = None if projection is None else _compiled(projection)
        self._sort = None if sort is None else sort_pairs(sort)
        self._skip = _count("skip", skip)
        self._limit = abs(_count("limit", limit, -1 << 31))
        self._hint, self._max_time_ms = hint, None if max_time_ms is None else _milliseconds(max_time_ms)
        self._arguments: dict[str, Any] = {"filter": filter, "projection": projection, "let": let, "session": session}
        self._collation = None if collation is None else _checked(collation)
        self._documents: Iterator[Document] | None = None
        self._is_closed = False

    # ---- before it runs

    def _set(self, change: Callable[[], None]) -> Self:
        if self._documents is not None:
            raise InvalidOperation("cannot set options after executing query")
        change()
        return self

    def sort(self, key_or_list: SortArgument, direction: object = None) -> Self:
        return self._set(lambda: setattr(self, "_sort", sort_pairs(key_or_list, direction)))

    def skip(self, skip: int) -> Self:
        return self._set(lambda: setattr(self, "_skip", _count("skip", skip)))

    def limit(self, limit: int) -> Self:
        """Limits the number of documents; 0 means no limit."""
        return self._set(lambda: setattr(self, "_limit", abs(_count("limit", limit, -1 << 31))))

    def hint(self, index: Hint) -> Self:
        """The index to use: its name, or its keys."""
        return self._set(lambda: setattr(self, "_hint", index))

    def collation(self, collation: CollationArgument) -> Self:
        """How text is compared in filter and sort: {"locale": "en", "strength": 2} is without case."""
        return self._set(lambda: setattr(self, "_collation", _checked(collation)))

    def max_time_ms(self, max_time_ms: int | None) -> Self:
        return self._set(lambda: setattr(self, "_max_time_ms", _milliseconds(max_time_ms)))

    def max_await_time_ms(self, max_await_time_ms: int | None) -> Self:
        """How long a cursor of the type TAILABLE_AWAIT waits for the next document."""
        return self._set(lambda: setattr(self, "_max_await_time_ms", _milliseconds(max_await_time_ms)))

    def batch_size(self, batch_size: int) -> Self:
        """Without effect: nothing is sent."""
        return self._set(lambda: None)

    def comment(self, comment: object) -> Self:
        return self._set(lambda: None)

    def allow_disk_use(self, allow_disk_use: bool) -> Self:
        return self._set(lambda: None)

    # ---- while it runs

    def __iter__(self) -> Iterator[Document]:
        if self._documents is None:
            if self._type and not self._is_closed:
                require_thread()
                self._documents = self._tail()
            elif (few := () if self._is_closed else self._few()) is not None:
                self._documents = (document for document in few)  # a generator, which close() can end
            else:
                require_thread()
                running = Cursor.__new__(type(self))  # `self` would refer to itself, and keep the snapshot
                running.__dict__ = self.__dict__.copy()
                self._documents = running._run()
        return self._documents

    def __next__(self) -> Document:
        return next(self.__iter__())

    next = __next__

    @property
    def _filter(self) -> Filter:
        return compile_filter(self._arguments["filter"], dict(self._arguments["let"] or {}), allows_text=True)

    def _few(self, limit: int = 0) -> list[Document] | None:
        """Returns the documents by CollectionRunner.find_few(). None if that declines, or if the cursor has more
        options than a filter, a limit and a choice of fields."""
        projection = self._projection
        if (projection is not None and not projection.only_selects) or (
            self._sort or self._skip or self._hint or self._session or self._collation or self._type
        ):
            return None
        found = self.collection._runner.find_few(self._arguments["filter"], limit or self._limit)
        return found if found is None or projection is None else list(map(projection.apply, found))

    def _tail(self) -> Tail:
        if self._sort and self._sort != [(NATURAL, 1)]:
            raise BadValue("cannot use tailable option with a sort other than {$natural: 1}")
        if self._hint and dict(sort_pairs(self._hint)) != {NATURAL: 1}:
            raise CommandNotSupported("find: a tailable cursor takes no hint other than {$natural: 1}")
        if self._session is not None:
            raise OperationNotSupportedInTransaction("Cannot use a tailable cursor in a transaction")
        query = {name: self._arguments[name] for name in ("filter", "projection", "let")}
        await_s = AWAIT_S if self._max_await_time_ms is None else self._max_await_time_ms / 1000
        fetch = partial(self.collection._read_on, {**query, "collation": self._collation})
        return Tail(fetch, self._skip, self._limit, await_s if self._type == CursorType.TAILABLE_AWAIT else 0.0)

    def _over_view(self) -> CommandCursor:
        """The documents before their projection."""
        sort, hint = self._sort or [], self._hint
        if sort and sort[0][0] == NATURAL:
            sort, hint = [], sort
        if self._projection is not None and self._projection.needs_position:
            raise CommandNotSupported("find: the positional projection is not supported on a view")
        return self.collection.aggregate(
            find_as_pipeline(self._arguments["filter"], sort, self._skip, self._limit),
            self._session,
            self._arguments["let"],
            hint=hint,
            collation=self._collation,
            maxTimeMS=self._max_time_ms,
        )

    def _run(self) -> Iterator[Document]:
        projection, filter_, runner = self._projection, self._filter, self.collection._runner
        runner.look(self._session)
        runner.missed(runner.session(self._session), "document_filter")
        try:
            reading = runner.read(self._session, self._max_time_ms)
        except CommandNotSupportedOnView:
            with self._over_view() as found:
                yield from found if projection is None else map(projection.apply, found)
            return
        with reading as documents:
            if documents is None:
                return
            if locale := locale_for(self._collation, documents):
                yield from each_collated(locale, lambda: self._collated(documents))
                return
            given = self._arguments["projection"]
            if (typed := documents.table.operands.projection(given)) is not given:
                projection = _compiled(typed)
            if projection is not None and documents.check is not None:
                projection.variables[CHECK] = documents.check
            if filter_.text is not None or (projection is not None and projection.needs_position):
                yield from self._found(documents, filter_, projection)
                return
            page = self._page(documents, filter_)
            yield from page if projection is None else map(projection.apply, page)

    def _page(self, documents: Documents, filter_: Filter) -> Iterable[Document]:
        """The documents before their projection. The first ones in an order that no index has come from a plan, unless
        the filter finds few."""
        sort, end = self._sort or (), self._skip + self._limit if self._limit else 0
        access = documents.access_path(filter_, sort, end, self._hint)
        if sort and end and not access.is_sorted and self._may_plan(documents):
            few, _ = path_to_few(documents, access, filter_, 0, too_many(documents), in_key_order=True)
            if few is None and (planned := self._by_plan(documents)) is not None:
                return planned
            access = few or access
        return documents.documents(access, filter_, sort, self._skip, self._limit)

    def _found(self, documents: Documents, filter_: Filter, projection: Projection | None) -> Iterator[Document]:
        limit = self._skip + self._limit if self._limit else 0
        matches = documents.find(filter_, self._sort or (), limit, self._hint)
        for match in itertools.islice(matches, self._skip, limit or None):
            yield match.document if projection is None else projection.apply(match.scored, match.position)

    def _collated(self, documents: Documents) -> Iterator[Document]:
        """The documents under the current collation, for which filter and projection are compiled anew."""
        projection = _compiled(documents.table.operands.projection(self._arguments["projection"]))
        if projection is not None and documents.check is not None:
            projection.variables[CHECK] = documents.check
        return self._found(documents, self._filter, projection)

    def _may_plan(self, documents: Documents) -> bool:
        return (
            not (self._hint or self._max_time_ms or self._arguments["let"] or documents.hides_rows)
            and documents.engine.has_vector
            and plans.is_large(documents.engine, documents.table.table)
        )

    def _by_plan(self, documents: Documents) -> Iterable[Document] | None:
        """None: there is no plan."""
        pipeline: list[Document] = [
            {"$match": documents.table.operands.filter(self._arguments["filter"] or {})},
            {"$sort": dict(documents.table.operands.sort(self._sort or ()))},
            {"$skip": self._skip},
            {"$limit": self._limit},
        ]
        with self.collection._runner.read_tables(self._session) as rows:
            planned = plans.run(self.collection._runner.session(self._session), rows, documents.table.table, pipeline)
        return None if planned is None or planned[1].rest else planned[0]

    def explain(self) -> Document:
        """The access path in `queryPlanner.winningPlan`, and how many documents it examines."""
        try:
            reading = self.collection._runner.read(self._session)
        except CommandNotSupportedOnView:
            with self._over_view() as found:
                return found.explain()
        with reading as documents, collated(locale_for(self._collation, documents)):
            return (
                {} if documents is None else documents.explain(self._filter, self._sort or (), self._limit, self._hint)
            )

    def close(self) -> None:
        """Releases the snapshot, as the end of the documents does."""
        self._is_closed = True
        if self._documents is not None and hasattr(self._documents, "close"):
            self._documents.close()

    @property
    def alive(self) -> bool:
        """Whether there may be more."""
        return not self._is_closed and (not isinstance(self._documents, Tail) or self._documents.alive)

    def rewind(self) -> Self:
        """Starts again, with a new snapshot."""
        self.close()
        self._documents, self._is_closed = None, False
        return self

    def clone(self) -> Cursor:
        """A new cursor with the same arguments."""
        return type(self)(
            self.collection,
            **self._arguments,
            skip=self._skip,
            limit=self._limit,
            sort=self._sort,
            hint=self._hint,
            max_time_ms=self._max_time_ms,
            collation=self._collation,
            cursor_type=self._type,
        ).max_await_time_ms(self._max_await_time_ms)

    __copy__ = clone

    def to_list(self, length: int | None = None) -> list[Document]:
        return list(itertools.islice(self, length))

    def distinct(self, key: str) -> list[Any]:
        """The values of a field in all documents that match the filter; sort, skip and limit have no effect."""
        return self.collection.distinct(
            key, self._arguments["filter"], session=self._session, collation=self._collation
        )

    def __getitem__(self, index: int | slice) -> Any:
        """`cursor[5]`: the document there; `cursor[5:10]`: the cursor, with skip and limit."""
        if isinstance(index, slice):
            start = index.start or 0
            if index.step is not None or start < 0 or (index.stop is not None and index.stop <= start):
                raise IndexError("a slice of a cursor goes forward from a number that is not negative")
            return self.skip(start).limit(0 if index.stop is None else index.stop - start)
        if index < 0:
            raise IndexError("a cursor has no negative positions")
        documents = self.clone().skip(self._skip + index).limit(-1).to_list()
        if not documents:
            raise IndexError("no such item for Cursor instance")
        return documents[0]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def _count(name: str, value: object, least: int = 0) -> int:
    if value.__class__ is not int and (not isinstance(value, int) or isinstance(value, bool)):
        raise TypeError(f"{name} must be an instance of int, not {type(value).__name__}")
    if value < least:
        raise ValueError(f"{name} must be >= {least}")
    return value


def _milliseconds(value: object) -> int | None:
    return None if value is None else _count("max_time_ms", value)


class CommandCursor(Iterator[Document]):
    """Documents that a command gives: aggregate(), list_indexes()."""

    def __init__(self, documents: Iterable[Document], explain: Callable[[], Document] | None = None) -> None:
        self._documents, self._explain = iter(documents), explain
        self.alive = True

    def __next__(self) -> Document:
        try:
            return next(self._documents)
        except StopIteration:
            self.alive = False
            raise

    next = __next__

    def to_list(self, length: int | None = None) -> list[Document]:
        return list(itertools.islice(self, length))

    def explain(self) -> Document:
        """Tells which `stages` of aggregate() run as one `$plan`, and which document by document."""
        if self._explain is None:
            raise CommandNotSupported("explain() after the command has run is not supported")
        return self._explain()

    def close(self) -> None:
        self.alive = False
        self._documents = iter(())  # dropping the last reference releases the snapshot

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


add_hints(Cursor, CURSOR)
