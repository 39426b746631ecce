"""Live queries: a result that is kept up to date, and whose changes are pushed to subscribers.

    first take()     the whole result                          rows  [ a  b  c  d ]
    later ones       what to do to it, one after the other     removed 1, added 0, moved 3 -> 1, changed 2

The hub (feeds/hub.py) reports when a commit has touched a row that the query depends on. As soon as a subscriber
is ready, the query runs again and the two results are compared. So any plan can be live, every pushed result is a true
result of the query, and many commits cost a slow subscriber only one run. An unchanged result is not pushed. The query
also runs again after each change of the catalog, such as a REVOKE, and every second if the clock alone can change its
result, as in `WHERE due_at > now()` or by rows that expire.

    hub --> LiveResult --+-- LiveQuery     each holds the rows that it was given last, and gets
                         +-- LiveQuery     what has changed from there to the newest result

Equal queries with equal parameters share one LiveResult if their sessions see the same data: a change costs one run,
and one comparison and message for all subscribers with the same rows. A slow subscriber has older rows, not a queue.

Two result rows have the same identity if they come from the same table rows, or are the same group.
"""

from __future__ import annotations

import threading
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Hashable, Sequence
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypeVar

from msgspec.structs import replace

from phantomdb.core._ext import codec as document
from phantomdb.core.errors import PhantomError
from phantomdb.query._ext.values import FieldMismatch
from phantomdb.query.functions.properties import Operation
from phantomdb.query.plans import plan
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.sessions.session import StalePlan
from phantomdb.query.tables.subscription import Subscription
from phantomdb.query.values import BYTES, Kind, Type
from phantomdb.query.values.outputs import Form, RowConverter

if TYPE_CHECKING:
    from phantomdb.query.execution.guarded import Guarded
    from phantomdb.query.feeds.hub import ChangeHub
    from phantomdb.query.planning.dependencies import Dependencies, Dependency
    from phantomdb.query.planning.links import Read
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.tables.rows import RowTransaction
    from phantomdb.query.values import Value

T = TypeVar("T")
Row = tuple[Any, ...]
Rows = dict[Hashable, Row]  # in result order, by identity
_OF_ANY_KIND = frozenset({Kind.JSON, Kind.ANY, Kind.ARRAY, Kind.ROW})
QUICK_PARTS, QUICK_CHARACTERS = 100, 1000  # of a condition that the hub tests for a user, and of one constant in it
_mutex = threading.RLock()  # guards the subscriptions; reentrant, like the hub's lock


class RowStep(NamedTuple):
    """One step from the previous result to the next. `place`: the row's position, from 0, in the result as the earlier
    steps have left it. `was`: its previous position; None if it is new. `row`: its values; None if it is removed."""

    kind: Literal["added", "changed", "moved", "removed"]  # a moved row may have changed as well
    place: int
    was: int | None
    row: Row | None


class LiveUpdate(NamedTuple):
    """The first update has the whole result in `rows`; later ones have `steps`. `size` is the number of rows in the
    current result, which reflects all commits up to `timestamp`."""

    timestamp: int
    rows: list[Row] | None
    steps: tuple[RowStep, ...]
    size: int


class BoundQuery(NamedTuple):
    """A query with its parameters, bound against a `version` of the catalog. `query` is the same object each time it is
    bound, as long as it is cached. `key`: the column that identifies a row; None: derive the identity from the plan.
    `write` converts an update into what subscribers receive; None: they receive the update itself."""

    query: plan.Query
    parameters: Sequence[Any]
    version: int
    key: int | None = None
    write: Callable[[LiveUpdate], object] | None = None


class LiveQuery(Subscription[LiveUpdate]):
    """One subscriber: of the new `result`, or of an equal one that has subscribers."""

    def __init__(self, result: SharedResult) -> None:
        super().__init__(result.catch_up)
        self._rows: Rows | None = None  # the rows that it received last
        with _mutex:
            self._result = result.session.engine.shared(LiveResults).setdefault(result.equality, result)
            self._result.subscribers.add(self)

    @property
    def names(self) -> tuple[str, ...]:
        return self._result.names

    @property
    def types(self) -> tuple[Type, ...]:
        return self._result.types

    def _take(self) -> Any:
        """Returns the next update, or None. An error of the query ends the subscription."""
        self._check()
        if self.is_closed:
            return None
        try:
            self._rows, update = self._result.since(self._rows, self._form)
        except BaseException:
            self.close()
            raise
        return update

    def close(self) -> None:
        if not (self.is_closed or self._result.session.engine.store.engine.in_child):
            super().close()
            self._rows = None
            self._result.leave(self)


class SharedResult:
    """The newest result of something that runs again, shared by its subscribers. Nothing else may use the session."""

    names: tuple[str, ...] = ()
    types: tuple[Type, ...] = ()
    equality: Hashable  # of those that give the same results

    def __init__(self, session: Session) -> None:
        self.session = session
        self.subscribers: set[LiveQuery] = set()
        self._running = threading.Lock()  # guards what follows, here and in subclasses, except _outdated_ts
        self._rows: Rows | None = None
        self._outdated_ts = self._seen_ts = 0
        self._is_due = False  # by the clock or the catalog, whatever the timestamps say

    def _comparable(self, parameters: object) -> Hashable:
        """For `equality`. With parameters that cannot be compared, the result is not shared."""
        try:
            return document.encode(parameters)
        except (TypeError, PhantomError):
            return self

    # ---------------------------------------------------------------- subscribers

    def _hubs(self) -> Sequence[ChangeHub]:
        return (self.session.engine.live,)

    def catch_up(self) -> None:
        for hub in self._hubs():
            hub.catch_up()

    def _watch_at(self, hub: ChangeHub, watched: Collection[Dependency], *, follows_clock: bool = False) -> None:
        watched = [_quick(one) for one in watched] if self.session.backend.is_user else watched
        hub.watch(self, watched, follows_clock=follows_clock)
        if not self.subscribers:  # the last has left meanwhile
            hub.forget(self)

    def leave(self, subscriber: LiveQuery) -> None:
        with _mutex:
            self.subscribers.discard(subscriber)
            if self.subscribers:
                return
            self._forget()
        for hub in self._hubs():
            hub.forget(self)

    def subscribe(self) -> LiveQuery:
        """A subscriber of this result, or of an equal one that has subscribers."""
        return LiveQuery(self)

    def _forget(self) -> None:
        """Unregisters this result, so that later subscribers get a new one."""
        results = self.session.engine.shared(LiveResults)
        if results.get(self.equality) is self:
            del results[self.equality]

    def _outdated(self, timestamp: int) -> None:
        """The hub calls this when a commit may have changed the result."""
        with _mutex:
            self._outdated_ts = max(self._outdated_ts, timestamp)  # one hub may be behind another
            subscribers = list(self.subscribers)
        for subscriber in subscribers:
            subscriber._wake()

    def _due(self) -> None:
        """The hub calls this when the catalog has changed, and every second if the result follows the clock."""
        self._is_due = True
        self._outdated(self._outdated_ts)

    def _fail(self, error: PhantomError) -> None:
        """Ends all subscriptions to this result."""
        with _mutex:
            self._forget()
            subscribers = list(self.subscribers)
        for subscriber in subscribers:
            subscriber._fail(error)

    # ---------------------------------------------------------------- results

    def since(self, before: Rows | None, form: Form) -> tuple[Rows, object]:
        """(the current rows, the update for a subscriber that has `before`). The update is None if nothing changed."""
        with self._running:
            is_outdated = self._rows is None or self._is_due or self._outdated_ts > self._seen_ts
            is_first = before is None  # a subscriber's first result has all that is committed
            if is_outdated or (is_first and self._seen_ts < self.session.engine.store.now()):
                try:
                    self._renew()
                except PhantomError as error:
                    self._fail(error)
                    raise
                except BaseException:  # of this subscriber's budget: the next one must not take the old rows for new
                    self._is_due = True
                    raise
            assert self._rows is not None
            return self._rows, None if before is self._rows else self._update(before, form)

    def _renew(self) -> None:
        """Runs again, and sets `_rows` and `_seen_ts`. Equal rows stay the same object."""
        raise NotImplementedError

    def _update(self, before: Rows | None, form: Form) -> object:
        raise NotImplementedError


class LiveResult(SharedResult):
    """The result of a plan. `bind` returns the query, and raises its errors at once. It is called again when the
    catalog has changed, or when a plan.Field had another type, which `mismatches` counts. Without `has_steps`, every
    update is a whole result."""

    def __init__(
        self,
        session: Session,
        bind: Callable[[], BoundQuery],
        mismatches: Counter[tuple[str, ...]] | None = None,
        *,
        has_steps: bool = True,
    ) -> None:
        super().__init__(session)
        self._bind, self._mismatches, self._has_steps = bind, mismatches, has_steps
        self._has_keys = False  # in columns after the query's own
        self._watched: frozenset[Dependency] = frozenset()
        self._dependencies: Dependencies
        self._watched_inside: frozenset[int] = frozenset()  # relations that its functions have read
        self._is_registered = False  # the hub has `_watched`; it must before a run
        self._updates: dict[tuple[int, Form], tuple[Rows | None, object]] = {}  # by id of the previous rows
        self._follows_clock = False
        self._guarded: Guarded[plan.Query] | None = None  # None: no rule concerns the session
        self._parameters: Sequence[Value] = ()  # with those of the policies
        self._bound: BoundQuery | None = None
        bound = bind()
        self._plan(bound)
        self._source = bound.query  # kept, so that its id is not reused
        self.equality = id(bound.query), self._comparable(list(bound.parameters)), has_steps, session.visibility

    def _renew(self) -> None:
        self._is_due = False
        rows = self._by_identity(self._run())
        if self._rows is not None and self._is_equal(self._rows, rows):
            # the next first result has a newer timestamp
            self._updates = {key: cached for key, cached in self._updates.items() if cached[0] is not None}
        else:
            self._rows = rows
            self._updates.clear()

    def _update(self, before: Rows | None, form: Form) -> object:
        """The update from `before` to the newest rows; computed once for all subscribers that have `before`."""
        cached = self._updates.get((id(before), form))
        if cached is None:
            cached = before, self._new_update(before, form)
            if len(self.subscribers) > 1:
                self._updates[id(before), form] = cached
        return cached[1]

    def _new_update(self, before: Rows | None, form: Form) -> object:
        assert self._rows is not None and self._bound is not None
        if before is None:
            update = LiveUpdate(self._seen_ts, list(self._rows.values()), (), len(self._rows))
        elif not self._has_steps:
            return None if self._is_equal(before, self._rows) else self._update(None, form)
        elif steps := difference(before, self._rows, self._is_same):
            update = LiveUpdate(self._seen_ts, None, steps, len(self._rows))
        else:
            return None
        return converted_update(update, form(self.types)) if self._bound.write is None else self._bound.write(update)

    def _run(self) -> list[Row]:
        session = self.session
        while True:
            bound = self._bound or self._plan(self._bind())
            if self._guarded is not None and self._follows_clock:
                self._watch(bound)  # the values before its parameters may be of the time
            if not self._is_registered:
                self._register()
            # A later commit may be in the result already; the run that it causes then finds nothing new.
            self._seen_ts = session.engine.store.now()
            try:
                if self._dependencies.has_links:
                    self._follow_links(bound)
                rows = self._execute(bound)
            except StalePlan:
                self._bound = None
                continue
            except FieldMismatch as error:
                if self._mismatches is None:
                    raise
                self._mismatches[error.label] += 1
                self._bound = None
                continue
            if session.call_stack.read_relations is None or session.call_stack.read_relations <= self._watched_inside:
                return rows
            self._watched_inside = frozenset(session.call_stack.read_relations)
            self._watch(bound)

    def _execute(self, bound: BoundQuery) -> list[Row]:
        session = self.session
        if self._guarded is None:
            return session.execute(bound.query, bound.parameters, version=bound.version).fetchall()
        return self._read(bound, lambda read: read(bound.query, self._parameters))

    def _read(self, bound: BoundQuery, use: Callable[[Read], T]) -> T:
        """Calls `use` with the function that runs queries in one snapshot, and adds no policies to them."""

        def work(rows: RowTransaction) -> T:
            if rows.catalog.version != bound.version:
                raise StalePlan
            return use(partial(self.session.query_unguarded, rows))

        return self.session.run_statement(work, writes=False)

    def _follow_links(self, bound: BoundQuery) -> None:
        """Watches the rows to which the links lead now. A commit may have changed one of these rows before the hub knew
        of it, and then the query runs again."""
        watched, self._watched = (
            self._watched,
            frozenset((*self._read(bound, self._dependencies.current), *self._inside)),
        )
        if self._watched != watched:
            self._register()
            if not self._watched <= watched and self.session.engine.store.now() > self._seen_ts:
                self._due()

    def _register(self) -> None:
        self._watch_at(self.session.engine.live, self._watched, follows_clock=self._follows_clock)
        self._is_registered = True

    def _watch(self, bound: BoundQuery) -> None:
        """Finds the rows that the result depends on. Of the tables that its functions have read, that is all rows."""
        from phantomdb.query.planning.dependencies import Dependencies, Dependency, follows_clock, scans_of

        catalog, guarded = self.session.catalog, self._guarded
        self._parameters = bound.parameters if guarded is None else guarded.parameters(self.session, bound.parameters)
        tables = {table for relation in self._watched_inside for table in catalog.tables_below(relation)}
        self._dependencies = Dependencies(scans_of(bound.query), self._parameters, catalog)
        self._inside = [Dependency(table, (), (), None) for table in tables]
        self._watched, self._is_registered = frozenset((*self._dependencies.current(), *self._inside)), False
        self._follows_clock = follows_clock(
            (bound.query, *(() if guarded is None else guarded.lifted)), catalog, tables | self._dependencies.tables
        )

    def _plan(self, bound: BoundQuery) -> BoundQuery:
        """Returns the query as it runs: with the role's policies, whose tables are dependencies, too, and with the keys
        of its rows."""
        identity = self.session.identity
        while (catalog := self.session.catalog).version != bound.version:
            if identity.limited_rights(catalog) is None:
                break
            bound = self._bind()
        self._guarded = self.session.guarded(bound.query, catalog)
        query = bound.query if self._guarded is None else self._guarded.statement
        if self._has_steps and bound.key is None:
            query, self._has_keys = self.session.executor.prepared.derived(query, identified)
        self.names, self.types = bound.query.names, tuple([column.type for column in bound.query.columns])
        self._bound = bound._replace(query=query)
        self._watched_inside = frozenset[int]()
        self._watch(self._bound)
        self.session.call_stack.read_relations = set()
        return self._bound

    def _by_identity(self, rows: list[Row]) -> Rows:
        if not self._has_steps:
            return dict(enumerate(rows))
        assert self._bound is not None
        if (key := self._bound.key) is not None:
            return {row[key]: row for row in rows}
        if self._has_keys:
            count = len(self.names)
            return {row[count:]: row[:count] for row in rows}
        identified_rows: Rows = {}
        times: dict[str, int] = {}  # equal rows are told apart by their number
        for row in rows:
            text = repr(row)
            times[text] = times.get(text, 0) + 1
            identified_rows[text, times[text]] = row
        return identified_rows

    def _is_same(self, before: Row, after: Row) -> bool:
        """Compares two rows. JSON distinguishes 1 from true, which are equal in Python."""
        return before == after and (
            not any(type_.kind in _OF_ANY_KIND for type_ in self.types) or repr(before) == repr(after)
        )

    def _is_equal(self, before: Rows, after: Rows) -> bool:
        return list(before) == list(after) and all(map(self._is_same, before.values(), after.values()))


def converted_update(update: LiveUpdate, convert: RowConverter | None) -> LiveUpdate:
    if convert is None:
        return update
    return update._replace(
        rows=update.rows and convert.rows(update.rows),
        steps=tuple([step._replace(row=step.row and convert(step.row)) for step in update.steps]),
    )


def _quick(dependency: Dependency) -> Dependency:
    """Returns the dependency without a condition that may be slow. The hub tests conditions in the one thread for which
    all subscribers wait. So for an application's user a needless run of the query, which is charged to that user, does
    less harm."""
    if dependency.condition is None:
        return dependency
    parts = list(islice(walk(dependency.condition), QUICK_PARTS + 1))
    if len(parts) <= QUICK_PARTS and all(map(_is_quick, parts)):
        return dependency
    return dependency._replace(condition=None)


def _is_quick(part: plan.Part) -> bool:
    if isinstance(part, plan.Call):
        return part.overload.is_leakproof or part.operation in (Operation.FIELD, Operation.FIELD_AS_TEXT)
    return not isinstance(part, plan.Literal) or len(str(part.value)) <= QUICK_CHARACTERS


class LiveResults(dict[Hashable, SharedResult]):
    """The live results of a database that have subscribers, by their `equality`."""


# -------------------------------------------------------------------- identity


def identified(query: plan.Query) -> tuple[plan.Query, bool]:
    """(the query with extra columns that identify its rows and survive updates, True); or (the unchanged query, False)
    if it has no such columns."""
    tree, keys = _with_keys(query.plan)
    if keys is None:
        return query, False
    return replace(query, plan=tree, names=query.names + ("",) * len(keys), columns=query.columns + keys), True


def _with_keys(node: plan.Node) -> tuple[plan.Node, tuple[plan.Column, ...] | None]:
    match node:
        case plan.Scan():
            key = plan.extra_column(BYTES)
            return replace(node, columns=(*node.columns, plan.ScanColumn(key, plan.ROW_KEY))), (key,)
        case plan.Filter() | plan.Sort() | plan.Limit():
            tree, keys = _with_keys(node.input)
            return replace(node, input=tree), keys
        case plan.Project():
            tree, keys = _with_keys(node.input)
            if keys is None:
                return node, None
            items = tuple([plan.Item(plan.extra_column(key.type), key) for key in keys])
            return plan.Project(tree, node.items + items), tuple([item.column for item in items])
        case plan.Join():
            left, left_keys = _with_keys(node.left)
            right, right_keys = _with_keys(node.right)
            if left_keys is None or right_keys is None:
                return node, None
            return replace(node, left=left, right=right), left_keys + right_keys
        case plan.Aggregate(sets=None):
            return node, _hashable(tuple([item.column for item in node.keys]))
        case plan.Distinct(on=None):
            return node, _hashable(node.columns)
    return node, None


def _hashable(columns: tuple[plan.Column, ...]) -> tuple[plan.Column, ...] | None:
    return None if any(column.type.kind in _OF_ANY_KIND for column in columns) else columns


# -------------------------------------------------------------------- differences


def difference(before: Rows, after: Rows, is_same: Callable[[Row, Row], bool]) -> tuple[RowStep, ...]:
    """The steps that turn `before` into `after`, two dictionaries in row order. It moves as few rows as possible."""
    steps: list[RowStep] = []
    order = list(before)
    if len(after.keys() & before.keys()) < len(before):
        for index in reversed(range(len(order))):
            if order[index] not in after:
                steps.append(RowStep("removed", index, index, None))
                del order[index]
    staying = _staying(order, after)
    position = 0  # after the last row that is in its final position
    for key, row in after.items():
        if key not in before:
            steps.append(RowStep("added", position, None, row))
            order.insert(position, key)
        elif key in staying:
            position = order.index(key, position)
            if not is_same(before[key], row):
                steps.append(RowStep("changed", position, position, row))
        else:
            was = order.index(key)
            del order[was]
            position -= was < position
            order.insert(position, key)
            steps.append(RowStep("moved", position, was, row))
        position += 1
    return tuple(steps)


def _staying(order: list[Hashable], after: dict[Hashable, Row]) -> set[Hashable]:
    """The largest set of keys that have the same order in `order` and `after`: the longest increasing subsequence."""
    positions = {key: position for position, key in enumerate(after)}
    ends: list[int] = []  # smallest last position of a sequence of each length
    keys: list[Hashable] = []  # ... and its key
    previous: dict[Hashable, Hashable] = {}
    for key in order:
        length = bisect_left(ends, positions[key])
        previous[key] = keys[length - 1] if length else None
        if length == len(ends):
            ends.append(positions[key])
            keys.append(key)
        else:
            ends[length], keys[length] = positions[key], key
    staying = set()
    key = keys[-1] if keys else None
    while key is not None:
        staying.add(key)
        key = previous[key]
    return staying
