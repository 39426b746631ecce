"""The pass over a bound plan, before it is optimized: the one place where rights and policies meet statements.

    Scan, RowsByKey     SELECT on the columns that the plan names; the policies as a Filter under a barrier
    ViewScan            SELECT on the view; its query, whose tables are read as the owner unless security_invoker
    Lock                UPDATE on its tables and views; the policies for UPDATE, too
    a change            the privilege for each column that it sets; the policies for old rows, and checks for new ones

Which policies apply to what is as in PostgreSQL's table "Policies Applied by Command Type".
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from itertools import count
from typing import TYPE_CHECKING, NamedTuple, TypeVar

from msgspec.structs import replace

from phantomdb.query.access.calls import (
    require_calls,
    require_calls_of_writes,
    require_unrevoked,
    require_unrevoked_in_write,
)
from phantomdb.query.access.writers import require_calls_of_temporary
from phantomdb.query.catalog.dependencies import index_columns_of, parts
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Policy, StoredExpression, Table, View
from phantomdb.query.catalog.rights import owner_rights, rights_of, takes_grant
from phantomdb.query.catalog.views import shown_rows, view_below
from phantomdb.query.enforcement.values import Lifter, run_values
from phantomdb.query.errors import InsufficientPrivilege, InvalidObjectDefinition
from phantomdb.query.execution.guarded import Guarded, SessionValues
from phantomdb.query.planning.barriers import barrier
from phantomdb.query.plans import plan
from phantomdb.query.plans.conditions import branches, conjunction
from phantomdb.query.plans.facts import DYNAMIC, MODIFIES, SUBQUERY, facts, traits_of
from phantomdb.query.plans.locks import carrying, with_keys
from phantomdb.query.plans.rewrite import apart_from_changes, parts_among, references, renumbered, transform, walk
from phantomdb.query.roles import AnyRole, Role
from phantomdb.query.values import BOOL, BYTES

if TYPE_CHECKING:
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.rights import Rights

T = TypeVar("T")
_common_tables = count(1 << 32)  # numbers above those that a binder assigns
_CALLS_AND_LOCKS = frozenset[type[object]]({plan.Call, plan.TableFunction, plan.AggregateCall, plan.Lock})


class _Reading(NamedTuple):
    """How the relations in a part of a plan are read. `named`: the columns that the part reads. `view`: the part is the
    query of this view, and so reads with the rights of the view's owner. `is_written`: the role has written the part
    itself, and so needs USAGE on the schemas. `rows` replace `target`, the scan of a change."""

    named: set[int]
    view: View | None = None
    is_written: bool = False
    target: plan.Scan | None = None
    rows: plan.Node | None = None


class Guard:
    """Guards one statement, or the checks for single rows. Its methods raise InsufficientPrivilege, and
    InvalidObjectDefinition for a policy that needs itself. `applies_policies` False: row_security is off.
    `rights` are those of the session, and inside a view those of its owner. `lifts`: settings become parameters, which
    only the result of finished() provides."""

    def __init__(self, rights: Rights, catalog: Catalog, applies_policies: bool, *, lifts: bool = True) -> None:
        self.rights, self.catalog, self._applies_policies = rights, catalog, applies_policies
        self._of_session = rights
        self._lifts = lifts
        self._used = set(rights.role_ids)
        self._of_policies: set[int] = set()
        self._settings = Lifter()
        self._has_barriers = False
        self._resolved: tuple[int, ...] = ()  # as in the statement
        self._inside: list[int] = []  # the tables whose policies are being added
        self._locks: dict[int, plan.RowLock] = {}  # by the id of the key
        self._locks_in_views: dict[int, list[plan.RowLock]] = {}  # by the id of the key of a ViewScan

    def guarded(self, statement: plan.Statement) -> Guarded[plan.Statement]:
        """Checks the rights for a statement, and adds the policies. The result has the same statement object if there
        was nothing to add."""
        self._resolved = statement.resolved
        for part in parts_among(statement, _CALLS_AND_LOCKS):
            function = self.catalog.get(plan.called_routine(part) or 0)
            if takes_grant(function):
                self.rights.require("execute", function)
            if isinstance(part, plan.Lock):
                self._locks.update({lock.key.id: lock for lock in part.rows})
        if traits_of(statement) & MODIFIES:
            return self.finished(apart_from_changes(statement, self._statement, self.change))
        return self.finished(self._statement(statement))

    def query_of(self, view: View) -> plan.Query:
        """The query of a view as its owner reads it, for a statement that does not pass the guard."""
        self._require_views_below(view)
        query = renumbered(view.query_to_run(), plan.extra_column, _common_tables.__next__)
        return replace(query, plan=self._read(query.plan, _Reading(references(query), view)))

    def part_of(self, view: View, expressions: T) -> T:
        """Does what query_of() does, for expressions taken from the view's query."""
        self._require_views_below(view)
        return self._read(expressions, _Reading(references(expressions), view))

    @contextmanager
    def _with_rights(self, rights: Rights) -> Iterator[None]:
        before, self.rights = self.rights, rights
        self._used.update(rights.role_ids)
        try:
            yield
        finally:
            self.rights = before

    def finished(self, tree: T) -> Guarded[T]:
        tree, operands = self._settings.numbered(tree), Lifter()
        if self._has_barriers:
            tree = operands.numbered(operands.without_operands(tree))
        settings, values = tuple(self._settings.expressions), None
        if settings:  # a role's statements share them
            values = self.rights.cache.get(settings) or self.rights.cache.setdefault(settings, SessionValues(settings))
        return Guarded(
            tree,
            frozenset(self._used),
            values,
            run_values(operands.expressions) if operands.expressions else None,
            tuple(operands.expressions),
            tuple(sorted(self._of_policies)),
        )

    def _require_use(self, relation: Table | View) -> None:
        if relation.id not in self._resolved:
            self.rights.require_use(relation)

    def _statement(self, statement: plan.Statement) -> plan.Statement:
        if not isinstance(statement, plan.Query):
            return self.change(statement)
        return self._read(statement, _Reading(references(statement), is_written=True))

    # ---------------------------------------------------------------- reading

    def _read(self, tree: T, reading: _Reading) -> T:
        def guarded(part: object) -> object:
            if part is reading.target:
                return reading.rows
            if isinstance(part, plan.Scan | plan.RowsByKey):
                return self._scan(part, reading)
            if isinstance(part, plan.ViewScan):
                return self._view(part, reading)
            if isinstance(part, plan.Lock) and any(lock.key.id in self._locks_in_views for lock in part.rows):
                locks = [own for lock in part.rows for own in self._locks_in_views.get(lock.key.id, (lock,))]
                return plan.Lock(carrying(part.input, locks), tuple(locks))
            return part

        return transform(tree, guarded)

    def _scan(self, scan: plan.Scan | plan.RowsByKey, reading: _Reading) -> plan.Node:
        table = self.catalog.get(scan.table)
        is_past = isinstance(scan, plan.Scan) and scan.as_of is not None
        if not isinstance(table, Table):
            if is_past and not isinstance(self.rights.role, str):  # dropped since; its binder knows its rules
                return scan
            raise InsufficientPrivilege("permission denied for a table that has been dropped")
        self._used.add(table.id)
        if (reader := self._reader_of(scan, reading.view)) is None:
            return scan
        with self._with_rights(reader):
            return self._allowed(scan, table, reading)

    def _reader_of(self, scan: plan.Scan | plan.RowsByKey, view: View | None) -> Rights | None:
        """The rights with which a scan in the query of a view is read; None: the admin's."""
        if view is None:
            return self.rights
        if isinstance(scan, plan.Scan) and scan.is_invokers:
            return self._of_session
        if isinstance(scan, plan.Scan) and scan.through:
            view = self.catalog.view(scan.through)
        return owner_rights(self.catalog, view)

    def _allowed(self, scan: plan.Scan | plan.RowsByKey, table: Table, reading: _Reading) -> plan.Node:
        if reading.is_written:
            self._require_use(table)
        self.rights.require_current(table)
        if isinstance(scan, plan.Scan) and scan.as_of is not None:
            self.rights.require_past(table, "AS OF")
        is_locked = any(item.column.id in self._locks for item in scan.columns)
        if is_locked:
            self.rights.require("update", table, ())
        self.rights.require("select", table, _named(table, scan.columns, reading.named - self._locks.keys()))
        return self._filtered(scan, table, ("update", "select") if is_locked else ("select",))

    def visible(self, scan: plan.Scan) -> plan.Node:
        """The rows of a scan that the policies show, whatever the grants on its table."""
        return self._filtered(scan, self.catalog.table(scan.table), ("select",))

    def _filtered(self, scan: plan.Scan | plan.RowsByKey, table: Table, commands: Sequence[str]) -> plan.Node:
        if not self.rights.has_policies(table):
            return scan
        columns = {item.source: item.column for item in scan.columns}
        more = [
            plan.ScanColumn(plan.extra_column(column.type, column.name), column.id)
            for column in table.columns
            if column.id not in columns
        ]
        columns.update({item.source: item.column for item in more})
        conditions = [
            condition
            for command in commands
            for _, condition in self._conditions(table, command, columns.__getitem__, is_of_new_row=False)
        ]
        self._has_barriers = True
        return barrier(
            plan.Filter(
                replace(scan, columns=(*scan.columns, *more)), conjunction(dict.fromkeys(conditions)) or plan.TRUE
            )
        )

    def _view(self, scan: plan.ViewScan, reading: _Reading) -> plan.Node:
        view = self.catalog.get(scan.view)
        if not isinstance(view, View):
            raise InsufficientPrivilege("permission denied for a view that has been dropped")
        if reading.is_written:
            self._require_use(view)
        shown = [item for item in scan.columns if item.source != plan.ROW_KEY]
        self._require_view("select", view, [item.stored for item in shown if item.column.id in reading.named])
        self._require_views_below(view)
        query = renumbered(view.query_to_run(), plan.extra_column, _common_tables.__next__)
        if scan.as_of is not None:
            self.rights.require_past(view, "AS OF")
            query = transform(
                query,
                lambda part: (
                    replace(part, as_of=scan.as_of) if isinstance(part, plan.Scan) and part.as_of is None else part
                ),
            )
        items = [plan.Item(item.column, query.columns[item.stored - 1]) for item in shown]
        for item in scan.columns:
            if item.source == plan.ROW_KEY:
                query, locks = self._locked_through(view, query, self._locks[item.column.id])
                items += [plan.Item(lock.key, lock.key) for lock in locks]
                items.append(plan.Item(item.column, plan.Literal(BYTES, None)))
        tree = self._read(query.plan, _Reading(references(query), self._if_owners(view)))
        self._has_barriers = True
        return barrier(plan.Project(tree, tuple(items)))

    def _locked_through(
        self, view: View, query: plan.Query, lock: plan.RowLock
    ) -> tuple[plan.Query, list[plan.RowLock]]:
        """The query of a view with the keys of its tables' rows, whose locks replace the one on the view."""

        def new_lock(table: int) -> plan.RowLock:
            own = replace(lock, table=table, key=plan.extra_column(BYTES, "row key"))
            self._locks[own.key.id] = own
            return own

        self._require_locking(view)
        tree, locks = with_keys(query.plan, new_lock)
        self._locks_in_views[lock.key.id] = locks
        return replace(query, plan=tree), locks

    def _require_locking(self, view: View) -> None:
        """Requires UPDATE on the view, and of the view's owner UPDATE on the views that it names."""
        self._require_view("update", view, ())
        if view.owned_by and (reader := self._reader_in(view)) is not None:
            with self._with_rights(reader):
                for number, _ in view.reads:
                    self._require_locking(self.catalog.view(number))

    def _require_view(self, privilege: str, view: View, positions: Iterable[int]) -> None:
        self.rights.require(privilege, view, positions)
        self.rights.require_whole(view)
        self._used.update(view.depends_on if view.partition else ())

    def _if_owners(self, view: View) -> View | None:
        """Returns the view if it reads with its owner's rights, else None. A temporary view without an owner need not
        be the admin's, so it reads with the session's."""
        return view if view.owned_by or self.catalog.schema_by_id(view.schema).name != TEMPORARY_SCHEMA else None

    def _reader_in(self, view: View) -> Rights | None:
        """The rights with which a view uses what it names; None: the admin's."""
        is_sessions = view.is_invoker or self._if_owners(view) is None
        return self._of_session if is_sessions else owner_rights(self.catalog, view)

    def _require_views_below(self, view: View) -> None:
        """Checks the rights on the views that a view names. Its query contains theirs, so the scans alone do not tell
        what it reads of them."""
        self._used.add(view.id)
        self.rights.require_current(view)
        require_calls(self.catalog, view, view.query)
        require_calls_of_temporary(self.catalog, self._of_session, view)
        require_unrevoked(self.catalog, self._of_session, view.query, view.resolved)
        if (reader := self._reader_in(view)) is not None:
            with self._with_rights(reader):
                for number, positions in view.reads:
                    self._require_view("select", self.catalog.view(number), positions)
        for number in view.depends_on:
            if isinstance(below := self.catalog.get(number), View):
                self._require_views_below(below)

    # ---------------------------------------------------------------- changes

    def _instead(self, change: plan.Insert | plan.Update | plan.Delete, view: View) -> plan.Change:
        """Guards a change that the view's INSTEAD OF triggers make. Their statements are guarded when they run."""
        self._require_use(view)
        self._used.add(view.id)
        require_calls(self.catalog, view, view.triggers)
        assigned = [] if isinstance(change, plan.Delete) else [item.target for item in change.assignments]
        self._require_view(type(change).__name__.lower(), view, assigned)
        unread = plan.extra_column(BYTES)  # the triggers see the whole row, but the role does not
        named = references(change if isinstance(change, plan.Insert) else replace(change, key=unread, old=()))
        returned = [
            item.stored for item in (change.returning.stored if change.returning else ()) if item.column.id in named
        ]
        if returned:
            self._require_view("select", view, returned)
        return self._read(change, _Reading(named, is_written=True))

    def change(self, change: plan.Change) -> plan.Change:
        if isinstance(changed := self.catalog.get(change.table), View) and not isinstance(change, plan.Merge):
            return self._instead(change, changed)
        table = self.catalog.table(change.table)
        view = None if isinstance(change, plan.Merge) or not change.view else self.catalog.view(change.view)
        checks = change.checks if isinstance(change, plan.Insert | plan.Update) else ()
        if isinstance(change, plan.Insert | plan.Update) and checks:
            change = replace(change, checks=())
        named = references(change) - (set() if isinstance(change, plan.Insert) else {change.key.id})
        needs = [] if isinstance(change, plan.Insert) and change.is_first_fill else _needs(table, change, named)
        self._require_use(view or table)
        for relation in (table, view):
            require_calls_of_temporary(self.catalog, self._of_session, relation)
        self._used.add(table.id)
        writer = self.rights if view is None else self._require_views(view, needs)
        if writer is not None:
            writer.require_current(table)
            for privilege, columns in needs:
                writer.require(privilege, table, columns)
        for given in _inserted(change):
            self.rights.require_sequences(table, given)
            require_unrevoked_in_write(self.catalog, self.rights, table, "INSERT", given)
        for privilege, columns in needs:
            if privilege in ("update", "delete"):
                require_unrevoked_in_write(self.catalog, self.rights, table, privilege.upper(), columns)
        if not isinstance(change, plan.Delete):
            require_unrevoked(self.catalog, self.rights, *_assigned_defaults(table, change))
            require_calls_of_writes(self.catalog, table)
        else:
            require_calls(self.catalog, table, table.triggers)

        reads = ("select",) if any(privilege == "select" for privilege, _ in needs) else ()
        policies: list[plan.PolicyCheck] = []
        target = _target(change)
        rows: plan.Node | None = target
        if writer is not None:
            with self._with_rights(writer):
                if writer.has_policies(table):
                    policies = self._checks_of(table, change, reads)
                if target is not None:
                    commands = reads if isinstance(change, plan.Merge) else (type(change).__name__.lower(), *reads)
                    rows = self._filtered(target, table, commands)
        if view is not None and target is not None and rows is not None:
            rows = self._shown_by(view, target, rows)
        after = self._read(change, _Reading(named, is_written=True, target=target, rows=rows))
        if isinstance(after, plan.Insert | plan.Update) and checks:
            if view is None:
                raise InsufficientPrivilege("permission denied: the checks of a view come without the view")
            after = replace(after, checks=self._read_checks(checks, view))
        return replace(after, policies=tuple(policies)) if policies and not isinstance(after, plan.Delete) else after

    def _read_checks(self, checks: T, view: View | None) -> T:
        """Guards the conditions of WITH CHECK OPTION. They do not tell which view they come from, so they are read as
        the owner of each view."""
        owners: dict[str, View] = {}
        while view is not None:
            owners.setdefault(view.owned_by, view)
            view = view_below(self.catalog, view)
        for reader in [one for one in owners.values() if one.owned_by] or owners.values():
            checks = self._read(checks, _Reading(references(checks), reader))
        return checks

    def _require_views(self, view: View, needs: Sequence[tuple[str, Sequence[int]]]) -> Rights | None:
        """Checks a change through a view. Returns the rights with which the table is changed; None: the admin's."""
        writer: Rights | None = self.rights
        current: View | None = view
        while current is not None:
            self._used.add(current.id)
            require_calls(self.catalog, current, current.query)
            shown = self.rights.cache.setdefault(("shown rows", current.id), shown_rows(current))
            require_unrevoked(self.catalog, self._of_session, *shown.conditions)  # which it knows by their identity
            positions = shown.positions()
            if writer is not None:
                with self._with_rights(writer):
                    for privilege, columns in needs:
                        self._require_view(privilege, current, [positions.get(column, -1) for column in columns])
            is_sessions = self._if_owners(view) is None and not current.owned_by
            writer = self._of_session if is_sessions else self._reader_in(current)
            above, current = current, view_below(self.catalog, current)
            if writer is not None and any(privilege == "select" for privilege, _ in needs):  # of all that it names
                self._require_views_below(above)
                if current is None:
                    scan = shown_rows(above).scan
                    table = self.catalog.table(scan.table)
                    writer.require("select", table, _named(table, scan.columns, references(above.query)))
        return writer

    def _shown_by(self, view: View, target: plan.Scan, rows: plan.Node) -> plan.Node:
        """The rows of the table that the view shows."""
        query = renumbered(view.query_to_run(), plan.extra_column, _common_tables.__next__)
        shown = shown_rows(replace(view, query=query))
        conditions = shown.over(target, shown.conditions)
        if not conditions:
            return rows
        self._has_barriers = True
        reader = view if self._of_session.role is Role.ADMIN else self._if_owners(view)
        conditions = self._read(conditions, _Reading(references(conditions), reader))
        return barrier(plan.Filter(rows, conjunction(conditions) or plan.TRUE))

    def _checks_of(self, table: Table, change: plan.Change, reads: tuple[str, ...]) -> list[plan.PolicyCheck]:
        checks: list[plan.PolicyCheck] = []
        actions = {clause.action.value for clause in change.clauses} if isinstance(change, plan.Merge) else set()
        updates = isinstance(change, plan.Insert) and bool(change.on_conflict and change.on_conflict.assignments)
        if isinstance(change, plan.Insert) or "insert" in actions:
            checks += self.checks(table, "insert", () if actions else reads, is_of_new_row=True)
        if updates:
            checks += self.checks(table, "update", reads, is_of_new_row=False)
        for command in sorted(actions & {"update", "delete"}):
            checks += self.checks(table, command, (), is_of_new_row=False, row="target")
        if isinstance(change, plan.Update) or updates or "update" in actions:
            checks += self.checks(table, "update", reads, is_of_new_row=True)
        return checks

    # ---------------------------------------------------------------- policies

    def checks(
        self, table: Table, command: str, others: Sequence[str], *, is_of_new_row: bool, row: str = "new"
    ) -> list[plan.PolicyCheck]:
        """The checks for a row of `command`: its policies, and the USING of those for the `others`."""

        def column(number: int) -> plan.Column:
            stored = table.column_by_id(number)
            return plan.Column(stored.type, number, stored.name)

        self._used.add(table.id)
        conditions: dict[plan.Expression, str] = {}
        for which in (command, *others):
            for name, condition in self._conditions(table, which, column, is_of_new_row and which == command):
                conditions.setdefault(condition, name)
        return [
            plan.PolicyCheck(
                command,
                is_of_new_row,
                condition,
                " ".join(
                    filter(
                        None,
                        [
                            f"{row} row violates row-level security policy",
                            name and f'"{name}"',
                            "" if is_of_new_row else "(USING expression)",
                            f'for table "{table.name}"',
                        ],
                    )
                ),
            )
            for condition, name in conditions.items()
        ]

    def _conditions(
        self, table: Table, command: str, column: Callable[[int], plan.Column], is_of_new_row: bool
    ) -> list[tuple[str, plan.Expression]]:
        """Returns the conditions that must all be true for a row: the OR of the permissive policies, with an empty
        name, and each restrictive policy with its name."""
        if not self._applies_policies:
            raise InsufficientPrivilege(
                f'query would be affected by row-level security policy for table "{table.name}"', table=table.name
            )
        policies = [
            (policy, stored)
            for policy in self.rights.policies(table, command)
            if (stored := (policy.check if is_of_new_row else None) or policy.using) is not None
        ]
        if all(policy.is_restrictive for policy, _ in policies):
            return [("", plan.FALSE)]
        if table.id in self._inside and any(_has_subquery(policy) for policy, _ in policies):
            raise InvalidObjectDefinition(
                f'infinite recursion detected in policy for relation "{table.name}"', table=table.name
            )
        # As in PostgreSQL, a role needs no rights for a subquery that stands beside a plain `true`.
        permissive = [stored for policy, stored in policies if not policy.is_restrictive]
        is_open = any(map(_is_always_true, permissive))
        require_calls(self.catalog, table, tuple([stored for _, stored in policies]))
        self._of_policies.update(number for policy, _ in policies for number in policy.depends_on)
        self._inside.append(table.id)
        conditions = [("", plan.TRUE if is_open else _any([self._condition(stored, column) for stored in permissive]))]
        conditions += [
            (policy.name, self._condition(stored, column))
            for policy, stored in policies
            if policy.is_restrictive and not _is_always_true(stored)
        ]
        self._inside.pop()
        return conditions

    def _condition(self, stored: StoredExpression, column: Callable[[int], plan.Column]) -> plan.Expression:
        """The condition of a policy over the given columns. Its subqueries are read with the role's rights."""
        require_unrevoked(self.catalog, self._of_session, stored)
        condition, own = stored.bound, facts(stored.bound).columns
        if facts(condition).traits & DYNAMIC:
            from phantomdb.query.plans.dynamic_comparisons import in_utc

            condition = in_utc(condition)
        if facts(condition).traits & SUBQUERY:
            outer = {part.id: part for part in walk(condition) if isinstance(part, plan.Column) and part.id in own}
            copy = renumbered(
                plan.Query(plan.Filter(plan.Values((), ()), condition), (), tuple(outer.values())),
                plan.extra_column,
                _common_tables.__next__,
            )
            assert isinstance(copy.plan, plan.Filter)
            condition, columns = (
                copy.plan.condition,
                {new.id: column(old) for old, new in zip(outer, copy.columns, strict=True)},
            )
        else:
            columns = {number: column(number) for number in own}
        if self._lifts:
            condition = self._settings.without_settings(condition)
        condition = self._read(condition, _Reading(references(condition)))
        return transform(condition, lambda part: columns.get(part.id, part) if isinstance(part, plan.Column) else part)


def is_of_roles(view: View) -> bool:
    """Whether a role owns the view or a view inside it, so that rights count even for a session to which no rule
    applies."""
    return view.partition is None and (
        bool(view.owned_by) or any(isinstance(part, plan.Scan) and part.through for part in walk(view.query))
    )


def guard_for_views(catalog: Catalog, role: AnyRole) -> Guard:
    """Returns the guard for a frontend that puts a view of a role (is_of_roles) into a plan. It adds the rights and
    policies of the owners. `role` is the user of the view, whose rights apply to views with security_invoker."""
    return Guard(rights_of(catalog, role), catalog, applies_policies=True, lifts=False)


def _is_always_true(stored: StoredExpression) -> bool:
    return plan.TRUE in branches(stored.bound)


def _has_subquery(policy: Policy) -> bool:
    return any(facts(stored.bound).traits & SUBQUERY for stored in (policy.using, policy.check) if stored is not None)


def _any(conditions: Sequence[plan.Expression]) -> plan.Expression:
    if len(conditions) > 1:
        return plan.Call(BOOL, "or", tuple(conditions))
    return conditions[0] if conditions else plan.FALSE


def _named(table: Table, columns: Iterable[plan.ScanColumn], named: set[int]) -> list[int]:
    """The stored columns that a plan reads. The key of a row tells the values of the primary key."""
    found: list[int] = []
    for item in columns:
        if item.column.id in named:
            source = item.source.stored if isinstance(item.source, plan.FieldSource) else item.source
            if source == plan.ROW_RECORD:
                found += [column.id for column in table.columns]
            elif source == plan.ROW_KEY:
                found += table.key_columns[:-1] if table.has_hidden_key else table.primary_key
            elif source > 0:
                found.append(source)
    return found


def _target(change: plan.Change) -> plan.Scan | None:
    """The scan of the rows to change."""
    if isinstance(change, plan.Insert):
        return None
    target = next(
        (
            part
            for part in walk(change.source)
            if isinstance(part, plan.Scan)
            and part.table == change.table
            and any(item.column.id == change.key.id and item.source == plan.ROW_KEY for item in part.columns)
        ),
        None,
    )
    if target is None:
        raise InsufficientPrivilege("permission denied: the keys of the rows to change must come from their scan")
    return target


def _needs(table: Table, change: plan.Change, named: set[int]) -> list[tuple[str, Sequence[int]]]:
    """The privileges that a change takes, each with its columns."""

    def targets(assignments: Iterable[plan.Assignment]) -> list[int]:
        return [item.target for item in assignments]

    needs: list[tuple[str, Sequence[int]]] = []
    seen = list(target.columns) if (target := _target(change)) is not None else []
    read: list[int] = []
    if isinstance(change, plan.Merge):
        for clause in change.clauses:  # DO NOTHING still joins the rows, and so tells of them
            is_nothing = clause.action is plan.MergeAction.NOTHING
            needs.append(("select" if is_nothing else clause.action.value, targets(clause.assignments)))
    else:
        needs.append(
            (type(change).__name__.lower(), [] if isinstance(change, plan.Delete) else targets(change.assignments))
        )
        seen += change.returning.stored if change.returning is not None else ()
    if isinstance(change, plan.Insert) and (conflict := change.on_conflict) is not None:
        seen += (*conflict.existing, *conflict.proposed)
        if conflict.assignments:
            needs.append(("update", targets(conflict.assignments)))
        if conflict.index is not None:
            read += (
                table.primary_key
                if conflict.index == table.id
                else index_columns_of(next(index for index in table.indexes if index.id == conflict.index))
            )
    read += _named(table, seen, named)
    return [*needs, ("select", read)] if read else needs


def _assigned_defaults(table: Table, change: plan.Change) -> tuple[StoredExpression | None, ...]:
    """The defaults that a change names, as in SET token = DEFAULT."""
    assignments = [part for part in parts(change) if isinstance(part, plan.Assignment)]
    targets = {item.target for item in assignments if isinstance(item.expression, plan.Default)}
    return tuple([column.default for column in table.columns if column.id in targets])


def _inserted(change: plan.Change) -> list[set[int]]:
    """For each way in which the change inserts rows, the columns that get a value in all of them."""

    def given(assignments: Iterable[plan.Assignment], defaults: set[int]) -> set[int]:
        return {
            item.target
            for item in assignments
            if not isinstance(item.expression, plan.Default) and defaults.isdisjoint(facts(item.expression).columns)
        }

    if isinstance(change, plan.Merge):
        return [
            given(clause.assignments, set()) for clause in change.clauses if clause.action is plan.MergeAction.INSERT
        ]
    if not isinstance(change, plan.Insert):
        return []
    source = change.source
    return [
        given(
            change.assignments,
            {
                column.id
                for row in source.rows
                for column, cell in zip(source.columns, row, strict=True)
                if isinstance(cell, plan.Default)
            }
            if isinstance(source, plan.Values)
            else set(),
        )
    ]
