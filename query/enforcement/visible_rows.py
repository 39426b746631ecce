"""Which rows of a table a session's policies show, and what that depends on besides the rows themselves.

    USING (org IN (SELECT org FROM membership WHERE person = claim))      the rows of membership with this person
    USING (is_member(org))                                                all rows of the tables that the function reads

A change feed (changes.py) compares the visible rows before and after a commit that touches any of these. Which tables a
function reads is known once it has run for every row. Until then, all that its text names count.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import TYPE_CHECKING

from phantomdb.core.errors import FeedLost
from phantomdb.query.catalog.objects import Table, View
from phantomdb.query.catalog.rights import rights_of
from phantomdb.query.enforcement.guard import Guard
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.execution.guarded import Guarded
from phantomdb.query.feeds.hub import WatchedTable, Watcher
from phantomdb.query.planning.dependencies import Dependency, dependencies_of, follows_clock
from phantomdb.query.planning.function_inputs import named_by_functions
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import ROUTINE, SUBQUERY, facts
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.values import BIGINT, BYTES

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.execution.session_state import SessionState
    from phantomdb.query.tables.changes import RowChange
    from phantomdb.query.tables.rows import RowTransaction

COMPARED_ROWS_MAX = 200_000  # visible rows of a table, whose keys are held in memory twice


class VisibleRows:
    """The rows of one table that the policies of one catalog show. `rules` is equal for two catalogs that show the same
    rows. `inputs`: the tables that the policies may read. `watcher` is the feed. Raises the errors of Guard."""

    def __init__(self, session: SessionState, catalog: Catalog, table: Table, watcher: Watcher) -> None:
        self.catalog, self.table, self._session = catalog, table, session
        self._rights = rights = rights_of(catalog, session.identity.role)
        self._watched: dict[int, WatchedTable] = {}
        self._of_functions: frozenset[int] = frozenset()
        self._has_run = False
        self.rules: tuple[object, ...] = ()
        if rights.has_policies(table):
            policies = rights.policies(table, "select")
            self.rules = (policies,)
            if any(policy.using and _reads_more(policy.using.bound) for policy in policies):
                self._find_inputs(watcher)
        self.inputs = self._of_functions.union(self._watched)

    def _find_inputs(self, watcher: Watcher) -> None:
        catalog, query = self.catalog, self._query()
        for dependency in self._dependencies(query):
            self._watched.setdefault(dependency.table, WatchedTable()).add(dependency, watcher)
        functions, self._of_functions = named_by_functions(catalog, query.statement)
        others = self._of_functions.union(self._watched)
        relations = sorted(others | {number for number in query.used if isinstance(catalog.get(number), View)})
        self.rules += (list(catalog.roles()), functions, [catalog.get(number) for number in relations])

    def _dependencies(self, query: Guarded[plan.Query]) -> list[Dependency]:
        """Returns the rows on which the subqueries of the policies depend."""
        scanned = [part.table for part in walk(query.statement) if isinstance(part, plan.Scan)]
        scanned.remove(self.table.id)
        whole = [Dependency(table, (), (), None) for table in set(scanned)]
        if follows_clock(query.lifted, self.catalog, ()):  # the parameters of today would not hold tomorrow
            return whole
        try:
            found = dependencies_of(query.statement, query.parameters(self._session, ()))
        except FeatureNotSupported:  # it reads a system table
            return whole
        return [dependency for dependency in found if dependency.table in scanned]

    def _query(self) -> Guarded[plan.Query]:
        """Returns the query for the keys of the visible rows."""
        applies_policies = self._session.scope.applies_policies
        name = VisibleRows, self.table.id, applies_policies
        query: Guarded[plan.Query] | None = self._rights.cache.get(name)
        if query is None:
            guard, key = Guard(self._rights, self.catalog, applies_policies), plan.extra_column(BYTES)
            rows = guard.visible(plan.Scan(self.table.id, (plan.ScanColumn(key, plan.ROW_KEY),)))
            limited = plan.Limit(rows, plan.Literal(BIGINT, COMPARED_ROWS_MAX + 1))
            query = self._rights.cache[name] = guard.finished(plan.Query(limited, ("",), (key,)))
        return query

    def is_touched_by(self, changes: Iterable[RowChange]) -> bool:
        """Whether these changes may show or hide rows that are not among them."""
        if not self.inputs:
            return False
        of_functions = self._of_functions
        if self._has_run and of_functions:
            read = self._session.call_stack.read_relations or ()
            of_functions = frozenset(table for relation in read for table in self.catalog.tables_below(relation))
        watchers: set[Watcher] = set()
        for change in changes:
            if (watched := self._watched.get(change.table.id)) is not None:
                watched.collect(change, watchers)
            if watchers or change.table.id in of_functions:
                return True
        return False

    def keys(self, rows: RowTransaction) -> set[bytes]:
        """The keys of the rows that are visible in a snapshot. Raises FeedLost if they are too many."""
        session, query = self._session, self._query()

        def read(_: RowTransaction) -> set[bytes]:
            with session.context(rows):
                return {key for (key,) in session.query_unguarded(rows, query.statement, query.parameters(session, ()))}

        keys = session.run_statement(read, writes=False)  # for the time limit
        if len(keys) > COMPARED_ROWS_MAX:
            raise outdated(self.table)
        self._has_run = True
        return keys


def outdated(table: Table) -> FeedLost:
    return FeedLost(
        f'the rows of "{table.name}" that the role may see have changed in a way that the change feed cannot deliver; '
        "read the table again and watch from there"
    )


def _reads_more(condition: plan.Expression) -> bool:
    """Whether the condition may depend on rows or definitions beside its own row."""
    return bool(facts(condition).traits & (SUBQUERY | ROUTINE)) or any(
        isinstance(part, plan.Call) and re.fullmatch(r"pg_has_role|has_\w+_privilege", part.name)
        for part in walk(condition)
    )
