"""The statement cache of a server's session, whatever its protocol: the shortcuts of the statements that have run.

The server's loop runs some of them inline, since a thread would cost several times as much as they do: reads and
changes of a few rows, SET, BEGIN, COMMIT and ROLLBACK. _ext/known_statements.pyx finds them again.

A text may mean something else with another role or search path, so each such scope has its own statements.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Protocol, TypeVar

from phantomdb.frontends.sql._ext import KnownFields, KnownStatement, Shape, lift, lift_savepoint
from phantomdb.query._ext.prepared import RunCounter
from phantomdb.query.prepared.fallbacks import AT_ONCE_ERRORS
from phantomdb.query.result import Result
from phantomdb.query.support.bounded import Bounded

if TYPE_CHECKING:
    from phantomdb.frontends.sql.statements import Description, Shortcut, Statement, Statements
    from phantomdb.query.sessions.session import Session

TEXTS_MAX, TEXT_CHARACTERS_MAX = 1000, 4096  # of a scope; longer statements contain their values, and are not repeated
SCOPES_MAX = 16  # whose statements a session keeps
_Run = Callable[["Session", Sequence[object]], Result | None]
K = TypeVar("K")
_Tables = tuple[bytes, dict[bytes, object], dict[str, KnownStatement], dict[Hashable, KnownStatement]]


class InlineTransactions(Protocol):
    """How a server begins and ends the session's transaction in its loop: a part of Host."""

    def begin(self, start: Callable[[], object] | None = None) -> None: ...
    def commit(self, done: Callable[[], object]) -> bool: ...
    def rollback(self) -> bool: ...


class KnownStatements(KnownFields):
    """A protocol calls follow_scope() before a statement runs in a thread, and learn() afterwards. `answered` is called
    before an answer is sent that has waited for its commit."""

    def __init__(self, sql: Statements, host: InlineTransactions, answered: Callable[[], object]) -> None:
        self._sql, self._host, self._commit = sql, host, partial(host.commit, answered)
        self._scope: object = None
        self._by_scope: Bounded[object, _Tables] = Bounded(SCOPES_MAX)
        self._scope_numbers = count()
        self._generation = 0, 0  # see _drop_stale()
        self.follow_scope()

    def follow_scope(self) -> None:
        """Takes up the statements of the session's present scope."""
        if self._scope != (scope := self._sql.scope):
            tables = self._by_scope.get(scope) or (b",%d," % next(self._scope_numbers), {}, {}, {})
            self._scope = scope
            self.scope_key, self.parsed, self.texts, self.shapes = self._by_scope.put(scope, tables)

    # ---------------------------------------------------------------- learning

    def learn(
        self,
        text: str,
        parameters: object,
        tag: str,
        statement: Statement | None,
        make: Callable[[Shortcut], KnownStatement | None],
    ) -> None:
        """Lets find() know a text of one statement that has run with this tag. Without its `statement` only a query or
        a change is learned. A statement is learned for the scope in which it has begun; if it ends in another, only one
        that means the same in all."""
        if len(text) > TEXT_CHARACTERS_MAX:
            return
        sql, shortcut, general, in_order = self._sql, None, None, None
        shape: str | None = None
        constants: Sequence[object] = ()
        self.texts.pop(text, None)  # it has given up, and would hide its shape
        if statement is not None:
            shape, constants, _ = (savepoint := lift_savepoint(text)) or lift(text) or (None, (), None)
            shortcut = (
                sql.savepoint_shortcut(None, tag) if savepoint else self._about_no_rows(statement, tag, constants)
            )
        if shortcut is None and self._scope == sql.scope:
            if parameters:
                shortcut, in_order = sql.parameter_shortcut(text, parameters)
            else:
                shortcut, general = sql.text_shortcut(text)
            shape, constants = (general.shape, general.constants) if general else (None, ())
        if shortcut is None or (known := make(shortcut)) is None:
            return
        if shape is not None and shortcut.places:
            known.shape = Shape(constants, shortcut.places, general.serves if general else None)
        known.in_order = in_order
        self.add(text, known, None if known.shape is None else shape)

    def add(self, text: str, known: KnownStatement, shape: Hashable | None = None) -> None:
        """Keeps a statement by its text, or else under this key of its shape."""
        if len(text) > TEXT_CHARACTERS_MAX:
            return
        self._drop_stale()
        if len(self.texts) + len(self.shapes) >= TEXTS_MAX:
            self.texts.clear()
            self.shapes.clear()
        if shape is None:
            self.texts[text] = known
        else:
            self.shapes[shape] = known

    def _drop_stale(self) -> None:
        """Drops the statements with plans if the catalog has changed, since they can never run again, or if the shared
        caches have shrunk, since they would hold plans beyond that share of the memory."""
        engine = self._sql.session.engine
        if self._generation != (generation := (engine.tables.catalogs.last_seen.version, engine.shrink_count)):
            self._generation = generation
            for _, _, texts, shapes in self._by_scope.values():
                _keep_controls(texts)
                _keep_controls(shapes)

    def shortcut(self, description: Description, tag: str, *, keeps_types: bool) -> Shortcut | None:
        """Returns the shortcut of a described statement that has run, by the rules of learn(). `keeps_types`: as for
        Statements.shortcut()."""
        shortcut = self._about_no_rows(description.statement, tag, (), description)
        if shortcut is None and self._scope == self._sql.scope and description.scope in (None, self._sql.session.scope):
            return self._sql.shortcut(description, keeps_types=keeps_types)
        return shortcut

    def _about_no_rows(
        self, statement: Statement, tag: str, constants: Sequence[object], description: Description | None = None
    ) -> Shortcut | None:
        if (shortcut := self._sql.control_shortcut(statement, tag)) is None:
            shortcut = self._sql.setting_shortcut(statement, description, constants)
            return shortcut and shortcut._replace(run_at_once=partial(self._set, shortcut.run))
        if tag == "BEGIN":
            run = partial(self._begin, Result(tag=tag), self._sql.beginning(statement))
        elif tag in ("COMMIT", "ROLLBACK"):
            run = partial(self._end, Result(tag=tag), self._commit if tag == "COMMIT" else self._host.rollback)
        else:
            return shortcut
        counter = RunCounter("sql", statement.text, is_sampled=False)
        counter.is_part = True
        return shortcut._replace(run_at_once=partial(counter.counting, run))

    # ---------------------------------------------------------------- inline

    def _set(self, run: _Run, session: Session, values: Sequence[object]) -> Result | None:
        self.has_new_settings = True
        return run(session, values)

    def _begin(
        self, result: Result, start: Callable[[], None] | None, session: Session, _values: Sequence[object]
    ) -> Result | None:
        if session.in_transaction:
            return None
        self._host.begin(start)
        return result

    def _end(
        self, result: Result, end: Callable[[], bool], session: Session, _values: Sequence[object]
    ) -> Result | None:
        if not session.transaction_state.is_owned:  # only the program that has begun it may end it
            return None
        if session.settings.after_rollback is None:
            return result if end() else None
        if self._sql.is_sharded or not end():  # a group may refuse the commit, whose answer is then dropped
            return None
        session.settings.end_transaction(True)  # the commit may still wait for the disk, but its answer is made now
        self.has_new_settings = True
        return result

    def may_run_batch(self) -> bool:
        """Whether several statements may run inline. The host has allowed the request for the session as it is now,
        and in a cluster a later statement may need more."""
        store = self._sql.session.engine.store
        return not store.is_sharded and (store.replica is None or not store.term.is_remote)

    def begin_implicit(self) -> bool:
        """Begins the transaction of a batch. False: it needs a thread."""
        try:
            self._host.begin(self._sql.begin)
        except AT_ONCE_ERRORS:
            return False
        return True

    def commit_implicit(self) -> bool:
        try:
            result = self._end(Result(), self._commit, self._sql.session, ())
        except AT_ONCE_ERRORS:
            return False
        self._sql.is_implicit = result is None
        return result is not None


def _keep_controls(statements: dict[K, KnownStatement]) -> None:
    for key in [key for key, known in statements.items() if not known.is_control]:
        del statements[key]
