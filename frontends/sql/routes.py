"""The hash slot that a text and its parameters name (query/planning/routes.py), found without binding it again.

    text --lift()--> shape, constants       shape --> TextRoute --parameters, constants--> hash slot

Routes are learned by binding a text once. They are only hints, so they are kept for a time rather than for a version of
the catalog, and all sessions of a database share them. That a text only reads is no hint, and holds for one version.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import suppress
from decimal import Decimal
from functools import partial
from itertools import chain, repeat
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql._ext import passed_types
from phantomdb.frontends.sql.binding import clauses
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.scope import Scope
from phantomdb.frontends.sql.parameters import Parameters, parameter_types
from phantomdb.frontends.sql.syntax.parse import CHANGES, Statement, split
from phantomdb.query.errors import QueryError
from phantomdb.query.planning.brevity import is_brief_setting
from phantomdb.query.planning.routes import FunctionBodies, HashedColumn, Route, hash_slot_function, route_of
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import type_of_value
from phantomdb.query.plans.facts import AGGREGATE, ROUTINE, facts, traits_of
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.support.bounded import Bounded
from phantomdb.query.values import Type
from phantomdb.query.values.casts import caster

if TYPE_CHECKING:
    from phantomdb.frontends.sql.base_session import BaseSqlSession
    from phantomdb.query.catalog.storage import CatalogCache
    from phantomdb.query.prepared.statements import Prepared
    from phantomdb.query.sessions.session import Session

FRESH_S = 10.0  # of a route; the table may have been altered, or have become another
FIRST_S = 0.05  # of the finding that a call of a function has none; it doubles each time
SHAPES_MAX = 2000
TEXT_CHARACTERS_MAX = 1 << 14  # a longer text has so many rows or conditions that one trip more hardly counts
STATEMENTS_MAX = 4  # of a text, among which a route is looked for
_NOT_A_VALUE = (QueryError, ArithmeticError, LookupError, TypeError, ValueError)  # the statement's own run reports it

Key = int | str  # the index or name of a parameter
OfSession = Callable[["Session"], object]  # a value that a policy computes from the settings and the user


class NotLearned(Exception):
    """The text has to be bound before its route is known: call learn()."""


class Destination(NamedTuple):
    """Where a text belongs. `is_single`: it is one statement. `only_reads`: it has no effect, so it may run twice.
    `is_one_read`: it only reads rows of one table, which takes one trip from any node."""

    hash_slot: int
    is_single: bool
    only_reads: bool
    is_one_read: bool


class _Source:
    """Where the value of one hashed column is: the parameter `key`, what that function gives, or else among the text's
    constants. A plan does not say which constant has become which literal, so `places` has all that have been equal to
    it so far. A block of DO is its own shape, and has the `value` itself."""

    __slots__ = ("_casters", "_type", "key", "places", "value")

    def __init__(self, type_: Type, key: Key | OfSession | None, places: Sequence[int]) -> None:
        self._type, self.key, self.places = type_, key, places
        self.value: object = None
        self._casters: dict[Type, Callable[[object], object]] = {}

    def converted(self, value: object) -> object:
        """Returns the value as the column would have it."""
        if type(value) is int and not -1 << 63 <= value < 1 << 63:
            value = Decimal(value)
        if (convert := self._casters.get(given := type_of_value(value))) is None:
            convert = self._casters[given] = caster(given, self._type, True)
        return convert(value)

    def is_equal(self, constant: object, value: object) -> bool:
        with suppress(*_NOT_A_VALUE):
            return self.converted(constant) == self.converted(value)
        return False


class _TextRoute:
    """What is known of the texts of one shape. Without `sources` they have no route."""

    __slots__ = ("hash_slot", "is_one_read", "is_single", "is_still_read", "lasts_s", "sources", "until_s")

    def __init__(self, lasts_s: float, route: Route = (), sources: Sequence[_Source] = ()) -> None:
        self.lasts_s, self.until_s, self.sources = lasts_s, time.monotonic() + lasts_s, sources
        self.hash_slot = hash_slot_function([int(column.type.kind) for column in route]) if route else None
        self.is_single = self.is_one_read = False
        self.is_still_read: Callable[[], bool] | None = None  # None: it has effects


class Bound(NamedTuple):
    """A statement as far as its route is concerned. `keys`: the user's parameter for each of the plan."""

    statement: plan.Statement
    keys: Sequence[Key]
    may_write: bool = True
    is_one_read: bool = False
    is_of_block: bool = False


class TextRoutes:
    """The routes of a database's texts: QueryEngine.shared() has the one instance. `names` is a value that is equal for
    two callers if names mean the same to them. Thread-safe."""

    def __init__(self) -> None:
        self._shapes: Bounded[Hashable, _TextRoute] = Bounded(SHAPES_MAX)

    def find(
        self, names: Hashable, text: str, parameter: Callable[[Key], object], session: Session | None = None
    ) -> Destination | None:
        """Returns where a text belongs, or None if it names no one hash slot. `parameter` gives the value of one, and
        `session` those of policies. It neither waits nor takes long. Raises NotLearned."""
        if (lifted := _lifted(text)) is None:
            return None
        known, constants = self._shapes.get((names, lifted[0])), lifted[1]
        if known is None or time.monotonic() > known.until_s:
            raise NotLearned
        if known.hash_slot is None:
            return None
        if known.is_still_read is not None and not known.is_still_read():
            raise NotLearned
        only_reads = known.is_still_read is not None
        try:
            values = []
            for source in known.sources:
                if source.value is not None:
                    value = source.value
                elif not callable(source.key):
                    value = constants[source.places[0]] if source.key is None else parameter(source.key)
                elif session is None or (value := source.key(session)) is None:
                    return None
                if len(source.places) > 1 and not all(source.is_equal(constants[at], value) for at in source.places):
                    raise NotLearned
                values.append(source.converted(value))
            return Destination(known.hash_slot(values), known.is_single, only_reads, known.is_one_read)
        except _NOT_A_VALUE:
            return None

    def learn(
        self,
        names: Hashable,
        sql: BaseSqlSession,
        text: str,
        parameters_of: Callable[[Statement], Parameters],
        *,
        by_policies: bool = False,
    ) -> None:
        """Binds the text, so that find() knows it. `parameters_of` gives parameters of the right types. A text that
        cannot be bound has no route. `by_policies`: the policies of the session's role count, so `names` must name that
        role."""
        if (lifted := _lifted(text)) is None:
            return
        (shape, constants), notices = lifted, sql.session.notices
        before, notice_count = self._shapes.get((names, shape)), len(notices)
        try:
            known = _learned(sql, split(text), parameters_of, constants, before, by_policies)
        except (QueryError, RecursionError):  # the table may be about to be created
            known = _TextRoute(_longer(before))
        finally:
            del notices[notice_count:]
        self._shapes.put((names, shape), known)


def _lifted(text: str) -> tuple[str, Sequence[object]] | None:
    """Returns the shape of a text, and its constants: of an INSERT of several rows, the first row."""
    try:
        lifted = sql_text.lift(text) if len(text) <= TEXT_CHARACTERS_MAX else None
    except UnicodeEncodeError:
        return None
    if lifted is not None and lifted[0][:2].upper() == "DO":
        return text, ()
    return None if lifted is None else (lifted[0], lifted[2][0] if lifted[2] else lifted[1])


def _learned(
    sql: BaseSqlSession,
    statements: Sequence[Statement],
    parameters_of: Callable[[Statement], Parameters],
    constants: Sequence[object],
    before: _TextRoute | None,
    by_policies: bool,
) -> _TextRoute:
    lasts_s, version = math.inf, sql.session.permanent_catalog().version
    for bound in _all_bound(sql, statements, parameters_of):
        traits, route = traits_of(bound.statement), route_in(sql, bound.statement) or ()
        keys: Sequence[Key | OfSession | None] = bound.keys
        if by_policies and len(statements) == 1:  # an earlier statement might change the settings
            route, keys = _route_by_policies(sql, bound)
        earlier = chain(() if before is None else before.sources, repeat(None))
        sources = [_source(column, keys, constants, next(earlier)) for column in route]
        for source, (_, given) in zip(sources, route, strict=True):
            source.value = given.value if bound.is_of_block and isinstance(given, plan.Literal) else None
        if route and all(source.key is not None or source.places or source.value is not None for source in sources):
            known = _TextRoute(FRESH_S, route, sources)
            if len(statements) == 1 and not bound.is_of_block:  # a block may commit
                known.is_single, known.is_one_read = True, bound.is_one_read
                if not bound.may_write:
                    known.is_still_read = partial(_is_current, sql.session.engine.tables.catalogs, version)
            return known
        lasts_s = min(lasts_s, _longer(before) if traits & ROUTINE else FRESH_S)
    return _TextRoute(lasts_s)


def _all_bound(
    sql: BaseSqlSession, statements: Sequence[Statement], parameters_of: Callable[[Statement], Parameters]
) -> Iterator[Bound]:
    """Yields the plans among which the route of a text is looked for."""
    if len(statements) == 1 and statements[0].kind == "DoStmt":
        from phantomdb.frontends.sql.routines.block_plans import plans_of

        options = [item["DefElem"] for item in statements[0].node["DoStmt"]["args"]]
        for text in [option["arg"]["String"]["sval"] for option in options if option["defname"] == "as"]:
            yield from (Bound(statement, (), is_of_block=True) for statement in plans_of(sql, text))
    for statement in statements[:STATEMENTS_MAX]:
        if (bound := bound_for_route(sql, statement, parameters_of)) is not None:
            yield bound


def _route_by_policies(sql: BaseSqlSession, bound: Bound) -> tuple[Route, Sequence[Key | OfSession | None]]:
    """Returns the route of a statement as it runs for the session's role, and what each of its parameters is."""
    guarded = sql.session.guarded(bound.statement, sql.session.catalog)
    if guarded is None:
        return (), ()
    of_session = () if guarded.session_values is None else guarded.session_values.expressions
    keys = [*[None] * len(guarded.lifted), *map(_of_session, of_session), *bound.keys]
    return route_in(sql, guarded.statement) or (), keys


def _of_session(expression: plan.Expression) -> OfSession | None:
    from phantomdb.query.enforcement.values import run_values

    if not is_brief_setting(expression):
        return None
    compute = run_values([expression])
    return lambda session: compute(session, ())[0]


def _is_current(catalogs: CatalogCache, version: int) -> bool:
    return (catalog := catalogs.unchanged()) is not None and catalog.version == version


def bound_for_route(
    sql: BaseSqlSession, statement: Statement, parameters_of: Callable[[Statement], Parameters]
) -> Bound | None:
    """Returns the plan of a query, a change or a CALL. Returns None for other statements, and for those that read files
    or the past. Raises the errors of binding."""
    if statement.kind == "CallStmt":
        return Bound(_call_as_query(sql, statement, parameters_of(statement)), statement.parameters)
    if not (statement.kind == "SelectStmt" or statement.kind in CHANGES) or statement.is_select_into or statement.as_of:
        return None
    bound = sql.bind(statement, parameters_of(statement))
    may_write = bound.effects(sql.session.catalog).may_write
    return None if bound.frames else Bound(bound.statement, bound.keys, may_write, _is_one_read(bound.prepared))


def _is_one_read(prepared: Prepared | None) -> bool:
    direct = None if prepared is None else prepared.direct
    if direct is None or direct.apply is not None or direct.query is None:
        return False
    root = direct.query.query.plan
    return not facts(root).traits & AGGREGATE and sum(isinstance(part, plan.Scan) for part in walk(root)) == 1


def route_in(sql: BaseSqlSession, statement: plan.Statement) -> Route | None:
    return route_of(statement, sql.session.catalog, sql.session.engine.shared(FunctionBodies))


def _call_as_query(sql: BaseSqlSession, statement: Statement, parameters: Parameters) -> plan.Query:
    from phantomdb.frontends.sql.routines.calls import arguments_of, bind_procedure

    queries = sql.binder(statement, parameter_types(statement.parameters, *passed_types(parameters)))
    with sql.binding(queries.names):
        binder = ExpressionBinder(queries, Scope(), clauses.SELECT)
        invocation, _ = bind_procedure(binder, statement.node["CallStmt"]["funccall"])
    call = plan.Call(invocation.signature.result, "call routine", arguments_of(invocation))
    column = queries.builder.column(call.type)
    return plan.Query(plan.Values((column,), ((call,),)), ("",), (column,))


def _source(
    column: HashedColumn, keys: Sequence[Key | OfSession | None], constants: Sequence[object], earlier: _Source | None
) -> _Source:
    if isinstance(column.given, plan.Parameter):
        return _Source(column.type, keys[column.given.index], ())
    source = _Source(column.type, None, ())
    places = [place for place, constant in enumerate(constants) if source.is_equal(constant, column.given.value)]
    source.places = [place for place in places if earlier is not None and place in earlier.places] or places
    return source


def _longer(before: _TextRoute | None) -> float:
    """Returns how long to believe that a shape has no route, if its next run may change that."""
    return 0.0 if before is None else min(max(2 * before.lasts_s, FIRST_S), FRESH_S)
