"""The caches that all SQL sessions of a database share: parsed texts, plans, prepared statements and templates."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec import Struct

from phantomdb.core._ext.support import require_thread
from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql.syntax import parse
from phantomdb.frontends.sql.syntax.extensions import with_named_subscripts
from phantomdb.frontends.sql.syntax.lifting import Template
from phantomdb.query._ext.prepared import ParameterOrder
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA
from phantomdb.query.engine import SharedCache
from phantomdb.query.plans import plan
from phantomdb.query.prepared.statements import Prepared
from phantomdb.query.support.bounded import Bounded

if TYPE_CHECKING:
    from phantomdb.query.access.effects import Effects
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.execution.dependencies import Dependencies
    from phantomdb.query.result import Result
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.values import Type

CACHED_TEXTS = 1000
CACHED_TREES = 8  # of texts that have come only once; older trees would burden the garbage collector
CACHED_PATHS = 100
CACHED_CHARACTERS = 100_000  # of a text; longer ones are not kept, since their trees are large
CHARACTER_BYTES = 40  # of a text, with its tree
KEPT_QUERIES = 20  # when the caches shrink, for the statements that are running

# The key is the text, or (text, class of each parameter) if the statement fits only those classes. If the parameters
# have names or another order, their ParameterOrder stands for the text.
FastStatements = Bounded[Hashable, Prepared]


class BoundStatement(Struct, frozen=True):
    """A statement ready to run."""

    statement: plan.Statement
    keys: tuple[int | str, ...]  # indexes or names of the user's parameters for $1, $2, ...
    tag: str
    used: tuple[int, ...]  # ids of the relations it names, views among them
    prepared: Prepared | None  # None: its plan depends on more than the catalog and the types of its parameters
    version: int  # of the catalog it was bound with
    fields: Mapping[int, int]  # versions of the known fields of collections that it was bound with
    frames: Sequence[object] = ()  # the files and data frames that it reads; such a statement is not cached
    dependencies: Dependencies | None = None  # by which the plan may serve other catalogs, too

    def execute(self, session: Session, values: Sequence[object]) -> Result:
        """Runs it as a part of the running statement. Raises as Session.execute()."""
        if self.prepared is not None and session.settings.only_executor is None:
            return self.prepared.execute(session, values)
        require_thread()
        return session.execute(self.statement, values, self.tag, self.used, self.version)

    def effects(self, catalog: Catalog) -> Effects:
        from phantomdb.query.access.effects import effects_of  # only a server asks

        return effects_of(self.statement, catalog) if self.prepared is None else self.prepared.effects

    def serves(self, catalog: Catalog) -> bool:
        """Whether the text would be bound to the same `statement` with that catalog."""
        return self.version == catalog.version or (self.dependencies is not None and self.dependencies.hold_in(catalog))


class PlanCache(SharedCache):
    """The plans of one database, which all sessions share. Without shortcuts it has no room for prepared statements and
    templates, so none is ever found."""

    def __init__(self, has_shortcuts: bool, count_plan: Callable[[int], None] = lambda _size: None) -> None:
        self._count_plan = count_plan
        self._room = CACHED_TEXTS if has_shortcuts else 0
        self._texts: Bounded[str, list[parse.Statement]] = Bounded(CACHED_TEXTS)
        self._newest: deque[parse.Statement] = deque()  # of those
        self._fast: Bounded[Hashable, FastStatements] = Bounded(CACHED_PATHS)
        # None: the statement has a plan for each way in which its parameters are equal
        self.bound: Bounded[Hashable, BoundStatement | None] = Bounded(CACHED_TEXTS)
        # By the identity of their `names`, which their results have, too, whichever way they have run.
        self.queries: Bounded[int, plan.Query] = Bounded(2 * CACHED_TEXTS)
        self.templates: Bounded[str, Template] = Bounded(self._room)  # by shape
        # The last one with `dependencies` for each key of `bound`, whatever the catalog.
        self.latest: Bounded[Hashable, BoundStatement] = Bounded(self._room)
        # Those that a protocol's Parse has found, by the text, the declared types and the scope; with their plan.
        self.parameter_types: Bounded[Hashable, tuple[tuple[Type, ...], BoundStatement]] = Bounded(self._room)
        self.orders: Bounded[str, ParameterOrder] = Bounded(self._room)  # by text

    def clear(self) -> None:
        self.shrink()
        self.queries.clear()

    def shrink(self) -> None:
        for statements in list(self._fast.values()):  # sessions refer to these
            statements.clear()
        for cache in (self._texts, self._newest, self.bound, self.templates, self.latest, self.parameter_types):
            cache.clear()
        for key in list(self.queries)[:-KEPT_QUERIES]:
            self.queries.pop(key, None)

    def order(self, text: str, keys: tuple[int | str, ...]) -> ParameterOrder:
        """Returns the same object for all runs of a text whose parameters are `keys`."""
        if (order := self.orders.get(text)) is not None and order.keys == keys:
            return order
        indexes = [key for key in keys if isinstance(key, int)]
        # One more name could turn a slice, a[:b], into a subscript.
        count = max(indexes) + 1 if indexes else len(keys) if "[" in text else -1
        return self.orders.put(text, ParameterOrder(keys, count))

    def fast(self, session: Session) -> FastStatements:
        """Returns the prepared statements that this session shares with those that look up names in the same schemas. A
        session with temporary tables has its own."""
        if TEMPORARY_SCHEMA in session.search_path:
            return Bounded(self._room)
        key = session.name, session.scope
        statements = self._fast.get(key)
        return self._fast.put(key, Bounded(self._room)) if statements is None else statements

    def statements(self, text: str, parameters: object = ()) -> list[parse.Statement]:
        if "[" in text and isinstance(parameters, Mapping):
            with suppress(UnicodeEncodeError):  # split() names it
                text = with_named_subscripts(text, parameters)
        statements = self._texts.get(text)
        if statements is None:
            statements = parse.split(text)
            # Definitions seldom come twice, and the trees of a migration would push out those of queries.
            if len(text) <= CACHED_CHARACTERS and not (statements and statements[0].word in parse.DEFINITIONS):
                self._count_plan(CHARACTER_BYTES * len(text))
                self._texts.put(text, statements)
                self._note_new(statements)
        return statements

    def require_syntax(self, statements: Sequence[parse.Statement]) -> None:
        """Raises the first syntax error of the statements of a text, which keeps all from running. One that shares the
        plan of an earlier one is not parsed."""
        for statement in statements:
            lifted = sql_text.lift(statement.text) if statement.is_about_rows and not statement.constant_rows else None
            if lifted is None or (template := self.templates.get(lifted[0])) is None or not template.free:
                statement.require_syntax()

    def _note_new(self, statements: list[parse.Statement]) -> None:
        """Drops the trees of earlier statements. A tree is half of what a cached statement takes, and one that is
        needed again is parsed again and then stays."""
        self._newest += statements
        with suppress(IndexError):  # another thread has taken the last
            while len(self._newest) > max(CACHED_TREES, len(statements)):
                self._newest.popleft().drop_tree()
