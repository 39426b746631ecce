"""SQL for a frontend that speaks a protocol: statements are described before they run, and have typed parameters.

The frontend for PostgreSQL's protocol runs its statements through these classes.

    statements = Statements(session)
    (statement,) = statements.split("SELECT name FROM item WHERE id = $1")
    description = statements.describe(*statements.prepare(statement))
    result = statements.run(description, [7])
"""

from __future__ import annotations

import contextvars
import datetime
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from itertools import cycle
from operator import is_
from typing import IO, TYPE_CHECKING, NamedTuple, TypeVar, cast

from phantomdb.core.errors import PhantomError
from phantomdb.frontends.sql import descriptions, settings
from phantomdb.frontends.sql.binding.datatypes import type_named
from phantomdb.frontends.sql.descriptions import Columns, Description
from phantomdb.frontends.sql.encodings import CODECS
from phantomdb.frontends.sql.plan_cache import PlanCache
from phantomdb.frontends.sql.routes import Destination, NotLearned, TextRoutes
from phantomdb.frontends.sql.routines.origins import Subject, context_of, subject_of
from phantomdb.frontends.sql.settings import PreparedStatement, repeated
from phantomdb.frontends.sql.settings.checks import milliseconds
from phantomdb.frontends.sql.syntax.lifting import GeneralText
from phantomdb.frontends.sql.syntax.parse import AFTER_FAILURE, CHANGES, OF_SAVEPOINTS, Statement, split
from phantomdb.frontends.sql.system.types import LISTED_TYPES, VOID_OID
from phantomdb.frontends.sql.utility import cursors
from phantomdb.frontends.sql.utility.cursors import Cursor
from phantomdb.frontends.sql.void_parameters import without_voids
from phantomdb.query import context
from phantomdb.query._ext.prepared import RunCounter
from phantomdb.query.activity.texts import normalized
from phantomdb.query.catalog.objects import TEMPORARY_SCHEMA, Domain
from phantomdb.query.errors import (
    FeatureNotSupported,
    NoActiveTransaction,
    QueryError,
    SyntaxFailure,
    UndefinedObject,
)
from phantomdb.query.prepared.control import TAGS as CONTROL_TAGS
from phantomdb.query.prepared.control import Control
from phantomdb.query.prepared.fallbacks import FALLBACK_ERRORS
from phantomdb.query.prepared.statements import Prepared
from phantomdb.query.result import Result
from phantomdb.query.state.notices import warning
from phantomdb.query.support.time_zones import zone_named
from phantomdb.query.types import UserRange
from phantomdb.query.types.user_oids import ARRAY, TYPE, id_of
from phantomdb.query.values import VOID, Composite, Enumeration, Type, array, enumerated

if TYPE_CHECKING:
    from phantomdb.frontends.sql.frontend import SqlSession
    from phantomdb.frontends.sql.plan_cache import BoundStatement
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.types.styles import Styles

__all__ = [
    "Columns",
    "CopyStream",
    "Cursor",
    "Description",
    "Destination",
    "GeneralText",
    "NotLearned",
    "PreparedStatement",
    "Shortcut",
    "Statement",
    "Statements",
]

T = TypeVar("T")
R = TypeVar("R")
_RESETS = {"SELECT PG_ADVISORY_UNLOCK_ALL()", "CLOSE ALL", "UNLISTEN *", "RESET ALL"}
_UNKNOWN = 705


class Shortcut(NamedTuple):
    """A way to run a statement again with little work. Its functions take the session and the values, and give the
    result, or None if nothing has happened and the statement needs the general path.

    `run_at_once` neither waits nor takes long; outside of a transaction a change needs Host.commit_after() for that.
    `places`: which of the statement's parameters, or of the constants that lift() finds, are the values.
    `is_direct_change`: a run that has written nothing has had no other effect either."""

    run: Callable[[Session, Sequence[object]], Result | None]
    run_at_once: Callable[[Session, Sequence[object]], Result | None] | None
    is_change: bool
    places: tuple[int, ...]
    is_direct_change: bool = False


class CopyStream(NamedTuple):
    """What COPY FROM STDIN reads, or COPY TO STDOUT writes."""

    is_read: bool
    is_binary: bool
    width: int


class Statements:
    """The statements of one session, one at a time. Methods raise the errors of the statements.

    Several statements form an implicit transaction: one that is not `is_last` begins it, and commit() ends it. BEGIN
    makes it an ordinary one."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self._sql: SqlSession = session.frontend("sql")
        self.prepared: dict[str, PreparedStatement] = self._sql.prepared  # those of PREPARE, too
        self._plans = session.engine.shared(PlanCache, session.engine.shortcuts.are_on, session.engine.count_plan)
        self.is_implicit = False
        self._scope: tuple[object, object] = None, None
        self._routes = session.engine.shared(TextRoutes)

    # ---------------------------------------------------------------- settings

    def start_with(self, defaults: Mapping[str, str], chosen: Mapping[str, str] | None = None) -> None:
        """Sets the values that RESET returns to, for a client that converts text to its `encoding`: the `defaults` of
        its protocol, then those of ALTER DATABASE and ALTER ROLE, then those that it has `chosen`."""
        self._sql.configuration.converts_text = True
        self.session.take_stored_settings(self.session.catalog)
        unset = [(name, value) for name, value in defaults.items() if name.lower() not in self.defaults]
        for name, value in (*unset, *(chosen or {}).items()):
            settings.set_value(self.session, name.lower(), value)
            self.defaults[name.lower()] = self.setting(name)

    @property
    def defaults(self) -> dict[str, str]:
        """The values that RESET returns to."""
        defaults: dict[str, str] = self._sql.configuration.defaults
        return defaults

    @defaults.setter
    def defaults(self, defaults: dict[str, str]) -> None:
        self._sql.configuration.defaults = defaults

    def setting(self, name: str) -> str:
        return settings.value_of(self.session, name.lower())

    def seconds(self, name: str) -> float:
        """Returns a setting that is a time, and 0 by default."""
        text = self.session.settings.values.get(name)
        return milliseconds(text) / 1000 if text else 0.0

    @property
    def encoding(self) -> str:
        """Python's name of client_encoding."""
        return CODECS[self.session.settings.values.get("client_encoding", "UTF8")]

    @property
    def temporary_folder(self) -> str | None:
        return self.session.engine.store.options.temporary_folder

    def context(self) -> AbstractContextManager[None]:
        """Values are converted to text and back inside it: their forms depend on the time zone and the catalog."""
        return context.use(cast("context.StatementContext", _Conversion(self.session)))

    def converter(self) -> Callable[..., object]:
        """Returns a quicker way to call `function(*arguments)` inside context(). Such calls cannot be nested."""
        variables = contextvars.Context()
        variables.run(self.context().__enter__)
        return variables.run

    # ---------------------------------------------------------------- describing

    @staticmethod
    def is_query(statement: Statement) -> bool:
        return statement.kind == "SelectStmt" and not statement.is_select_into

    def split(self, text: str, *, is_kept: bool = False) -> list[Statement]:
        """Returns the statements of a text. If there are several, their syntax is checked. `is_kept`: other sessions
        are likely to send the same text, which is then parsed once. So are several statements, such as the reset of a
        pool."""
        statements = list(self._plans.statements(text)) if is_kept or ";" in text.rstrip("; \n") else split(text)
        if len(statements) > 1:
            self._plans.require_syntax(statements)
        return statements

    def generalized(self, text: str) -> GeneralText | None:
        """Returns the text with further parameters for the constants in which it differs from earlier ones, or None if
        it has no such constants."""
        return self._sql.generalized(text)

    def type_of(self, oid: int) -> Type | None:
        """Returns the type that a client names by its id; None for 0 and `unknown`. May raise UndefinedObject or
        FeatureNotSupported."""
        if oid in (0, _UNKNOWN):
            return None
        if oid == VOID_OID:
            return VOID
        if (row := LISTED_TYPES.get(oid)) is not None:
            type_ = type_named(LISTED_TYPES[row.element or oid].name)
            if type_ is None:
                raise FeatureNotSupported(f"parameters of the type {row.shown} are not supported")
            return array(type_) if row.element else type_
        if id_of(oid, ARRAY) and (element := self.type_of(oid - ARRAY + TYPE)) is not None:
            return array(element)
        catalog = self.session.catalog
        number = catalog.id_within(self.session.name, id_of(oid, TYPE))
        match catalog.composite(number) or catalog.get(number):
            case Enumeration() as enumeration:
                return enumerated(enumeration)
            case Composite() as composite:
                return composite.type
            case Domain() as domain:
                return domain.type
            case UserRange() as item:
                from phantomdb.query.catalog.types.ranges import type_of_range

                return type_of_range(catalog, item)
        raise UndefinedObject(f"type with OID {oid} does not exist")

    def prepare(self, statement: Statement, declared: Sequence[Type | None] = ()) -> tuple[Statement, tuple[Type, ...]]:
        """Returns the statement to describe, and the types of $1, $2, ...: as declared, or as it asks for them."""
        self._require_usable(statement)
        with suppress(QueryError):  # the whole text gives it the right position
            if (row := _one_row(statement, declared)) is not None:
                return statement, self.prepare(row.statement, row.types)[1] * row.row_count
        statement, declared = without_voids(statement, declared)
        catalog, session = self.session.catalog, self.session
        own_version = None if catalog.version == catalog.stored_version else catalog.version  # with temporary objects
        exact = tuple([type_ and (type_, type_.full_name) for type_ in declared])  # oid and bigint are equal types
        key = statement.text, exact, own_version, session.name, session.scope
        if (cached := self._plans.parameter_types.get(key)) is not None and cached[1].serves(catalog):
            return statement, cached[0]
        types = descriptions.parameters_of(self._sql, statement, declared)
        if (bound := self._with_lasting_types(statement, types)) is not None:
            self._plans.parameter_types.put(key, (types, bound))
        return statement, types

    def _with_lasting_types(self, statement: Statement, types: tuple[Type, ...]) -> BoundStatement | None:
        """Returns its plan if only the catalog has told the types of its parameters, and neither a collection nor a
        file."""
        if not types or not (statement.kind == "SelectStmt" or statement.kind in CHANGES):
            return None
        bound = descriptions.describe(self._sql, statement, types).bound
        return None if bound is None or bound.fields or bound.frames else bound

    def describe(self, statement: Statement, parameters: tuple[Type, ...]) -> Description:
        """Returns the statement as it would run now. A repeated call costs little."""
        self._require_usable(statement)
        with suppress(QueryError):  # as above
            if parameters and (row := _one_row(statement, parameters)) is not None:
                one = descriptions.describe(self._sql, row.statement, parameters[: len(row.types)])
                return Description(statement, parameters, one.columns, one.bound, one.scope, one)
        return descriptions.describe(self._sql, statement, parameters)

    def await_definitions(self, description: Description) -> bool:
        """Waits for the transactions that redefine the statement's tables, and returns whether there may have been
        any."""
        used, strong = description.bound.used if description.bound else (), self.session.engine.store.term.locks.strong
        if not strong or strong.keys().isdisjoint(self.session.catalog.with_tables_below(used)):
            return False
        self.session.run_statement(lambda rows: rows.unguarded.use_tables(used), writes=False, is_query=False)
        return True

    def origins(self, names: tuple[str, ...]) -> list[tuple[int, int]] | None:
        """Returns the oid of the table and the number of each column, by the `names` of a query's result or
        description."""
        query = self._sql.query_with(names)
        return None if query is None else descriptions.origins(query)

    def subject_of(self, error: Exception) -> Subject:
        """Returns the schema and the data type that an error is about."""
        return subject_of(error, self.session)

    def context_of(self, error: Exception) -> str | None:
        """Returns where in PL/pgSQL or COPY an error was raised, as the lines of PostgreSQL's CONTEXT."""
        with self.context(), suppress(PhantomError):  # the catalog may be out of reach, and the error must be sent
            return context_of(error)
        return None

    def _require_usable(self, statement: Statement) -> None:
        if self.session.transaction_state.is_failed and statement.control not in AFTER_FAILURE:
            self.session.transaction_state.refuse()

    # ---------------------------------------------------------------- routes

    @property
    def is_sharded(self) -> bool:
        return self.session.engine.store.is_sharded

    @property
    def has_seed(self) -> bool:
        """Whether setseed() has been called, so that random() depends on all earlier calls in this session."""
        return self._sql.configuration.chance is not None

    def find_route(self, text: str, parameter: Callable[[int | str], object]) -> Destination | None:
        """Returns where a text belongs, as TextRoutes.find() does. Raises NotLearned. All roles share the routes that
        need no policy."""
        session = self.session
        names = session.name, session.scope.search_path
        destination = self._routes.find(names, text, parameter)
        if destination is None and isinstance(role := session.identity.role, str):
            return self._routes.find((names, role), text, parameter, session)
        return destination

    def learn_route(self, text: str, declared: Sequence[int]) -> None:
        """Lets find_route() know a text. `declared`: the ids of its parameters' types, as far as they are known."""

        def parameters_of(statement: Statement) -> Sequence[object]:
            types = descriptions.parameters_of(self._sql, statement, [self.type_of(oid) for oid in declared])
            return descriptions.typed(Description(statement, types, None), [None] * len(types))

        names, role = (self.session.name, self.session.scope.search_path), self.session.identity.role
        self._routes.learn(names, self._sql, text, parameters_of)
        if isinstance(role, str):
            self._routes.learn((names, role), self._sql, text, parameters_of, by_policies=True)

    # ---------------------------------------------------------------- running

    def run_cached(self, text: str, run: Callable[[R], T], request: R) -> T:
        """Calls run(request), for a shortcut of that text. Others see the text while it runs, and current_query() has
        it."""
        backend = self.session.backend
        backend.unlifted = self._sql.configuration.text = text
        try:
            return run(request)
        finally:
            backend.unlifted = ""

    def run_text(self, text: str, statement: Statement) -> Result:
        """Runs a text without parameters that has just this statement."""
        if "?" in text or ":" in text:
            self._require_standard(statement)
        return self._within(statement, lambda: self._sql.execute_stored(text), is_last=True)

    def run_part(self, text: str, statement: Statement, *, is_last: bool) -> Result:
        """Runs one of the statements of a text without parameters."""
        if "?" in statement.text or ":" in statement.text:
            self._require_standard(statement)
        self._sql.configuration.text = text
        return self._within(statement, lambda: self._sql.run_part(statement), is_last=is_last)

    @staticmethod
    def _require_standard(statement: Statement) -> None:
        if statement.word in ("CREATE", "PREPARE") or "$" in statement.text or statement.constant_rows is not None:
            return
        if statement.parameters:
            raise SyntaxFailure("syntax error: parameters are written $1, $2, ... here, not ? or :name")

    def run(self, description: Description, values: Sequence[object], *, is_last: bool = True) -> Result:
        """Runs a described statement. `values` must have exactly the described types, or be None."""
        statement, bound, session = description.statement, description.bound, self.session
        self._sql.configuration.text = session.backend.sent or statement.text

        def work() -> Result:
            result = None
            if (row := description.row) is not None:
                rows = list(zip(*[iter(values)] * len(row.parameters), strict=True))
                result = self._sql.insert_rows(row.statement, rows, row.parameters)
            elif bound and bound.prepared and not session.settings.only_executor and description.scope == session.scope:
                result = bound.prepared.run(session, [values[int(key)] for key in bound.keys])
            return self._sql.run(statement, descriptions.typed(description, values)) if result is None else result

        if bound is None and statement.word in ("DO", "CALL") and (self.is_implicit or not session.in_transaction):
            with session.call_stack.allowing_ends():  # unlike a text of several statements, a pipeline is no block
                return self._within(statement, work, is_last=is_last)
        return self._within(statement, work, is_last=is_last)

    def _within(self, statement: Statement, work: Callable[[], Result], *, is_last: bool) -> Result:
        """Runs a statement in the transaction that it belongs to."""
        session = self.session
        if not self.is_implicit:
            if not is_last and not session.in_transaction and not statement.control:
                self.begin()
            return work()
        if not (control := statement.control):
            return work()
        node = statement.node.get("TransactionStmt", {})
        if control == "BEGIN":
            settings.set_modes(session, node.get("options", []))
            self.is_implicit = False
            return Result(tag="BEGIN")
        if control in OF_SAVEPOINTS or "chain" in node:
            raise NoActiveTransaction(f"{statement.word} can only be used in transaction blocks")
        if control in ("COMMIT", "ROLLBACK"):
            self.is_implicit = False
            session.notices.append(warning("there is no transaction in progress", NoActiveTransaction.sqlstate))
        return work()

    def begin(self) -> None:
        """Begins an implicit transaction, unless a transaction is open."""
        if not self.session.in_transaction:
            self.session.begin()
            self.is_implicit = True

    def commit(self) -> None:
        """Commits the implicit transaction, if there is one."""
        if self.is_implicit:
            self.is_implicit = False
            if self.session.in_transaction:
                self.session.commit()

    def fail(self) -> None:
        """Handles any error: rolls back an implicit transaction, and leaves another one failed."""
        if self.is_implicit:
            self.is_implicit = False
            self.session.rollback()
        else:
            self.session.fail()

    # ---------------------------------------------------------------- cursors and COPY

    def open_cursor(self, name: str, description: Description, values: Sequence[object]) -> Cursor:
        """Opens a cursor of a query for the rest of the transaction, as DECLARE NO SCROLL makes it."""
        self.begin()
        parameters = descriptions.typed(description, values)
        cursor = cursors.declare(self._sql, name, description.statement, parameters, cursors.NO_SCROLL)
        prepared = None if description.bound is None else description.bound.prepared
        if prepared is not None and prepared.direct is not None and prepared.direct.query is not None:
            prepared.direct.query.row_plan()  # a cursor has a plan of its own, and an inline run cannot make one
        return cursor

    def cursor(self, name: str) -> Cursor | None:
        cursor = self.session.cursors.get(name)
        return cursor if isinstance(cursor, Cursor) else None

    def fetches_binary(self, statement: Statement) -> bool:
        """Returns whether a FETCH reads a BINARY cursor."""
        binary = [name for name, one in self.session.cursors.items() if isinstance(one, Cursor) and one.is_binary]
        return bool(binary) and statement.node.get("FetchStmt", {}).get("portalname") in binary

    def copy_stream(self, statement: Statement) -> CopyStream | None:
        """Returns what COPY FROM STDIN reads or COPY TO STDOUT writes, or None for another statement. Raises what is
        wrong with its table, columns and options."""
        if statement.word != "COPY":
            return None
        from phantomdb.frontends.sql.utility.copy import stream_of

        self._require_usable(statement)
        stream = stream_of(self._sql, statement)
        return None if stream is None else CopyStream(*stream)

    def copy(self, statement: Statement, file: IO[bytes], *, is_last: bool = True) -> Result:
        """Runs such a COPY with `file` as STDIN or STDOUT. A file with the method write_rows(rows) gets rows by it."""
        return self._within(statement, lambda: self._sql.run(statement, [file]), is_last=is_last)

    # ---------------------------------------------------------------- shortcuts

    def shortcut(self, description: Description, *, keeps_types: bool) -> Shortcut | None:
        """Returns the shortcut of a statement, if it has one. It holds while `scope` is the same. `keeps_types`: its
        parameters have their types whatever is defined later, since the client does not prepare it again."""
        if description.row is not None:  # each run finds its plan, so the client must know nothing that may change
            takes_any_plan = description.columns is None and keeps_types
            places = tuple(range(len(description.parameters)))
            whole = Shortcut(lambda _, values: self.run(description, values), None, False, places)
            return whole if takes_any_plan else None
        bound = description.bound
        # It gives up with another catalog, and the caller then asks for the shortcut of the new plan.
        return None if bound is None else self._shortcut(bound.prepared, bound.keys)

    def text_shortcut(self, text: str) -> tuple[Shortcut | None, GeneralText | None]:
        """Returns the shortcut of a text that has just run. With a general text, it also runs the texts of the same
        shape (lift()) which that serves, if they differ only in the values of the constants at `places`."""
        fast, general = self._sql.cached_by_shape(text) or (None, None)
        return None if isinstance(fast, Control) else self._shortcut(fast, general.free if general else ()), general

    def parameter_shortcut(
        self, text: str, parameters: object
    ) -> tuple[Shortcut | None, Callable[[object], list[object] | None] | None]:
        """Returns the shortcut of a text that has just run with a program's parameters. If these are named, or used in
        another order, also the function that makes its values of them."""
        if type(parameters) is list and (prepared := self._sql.cached(text, parameters)) is not None:
            return self._shortcut(prepared, range(len(parameters))), None
        if not isinstance(parameters, list | dict) or (order := self._sql._orders.get(text)) is None:
            return None, None
        in_order = partial(_in_order, order.keys, type(parameters), len(parameters))
        values = in_order(parameters)
        prepared = None if values is None else self._sql.cached(cast("str", order), values)  # the order is its key
        return self._shortcut(prepared, range(len(order.keys))), in_order

    def beginning(self, statement: Statement) -> Callable[[], None] | None:
        """Returns a function that begins a transaction with the modes of this BEGIN, or None if it has no modes."""
        modes = statement.node["TransactionStmt"].get("options")
        return None if modes is None else partial(settings.begin, self.session, modes)

    def control_shortcut(self, statement: Statement, tag: str) -> Shortcut | None:
        """Returns the shortcut of BEGIN, COMMIT, ROLLBACK, SAVEPOINT or RELEASE, however it is spelled, which has run
        with this tag. A BEGIN with modes always gives up: it needs beginning()."""
        if tag in ("SAVEPOINT", "RELEASE"):
            return self.savepoint_shortcut(statement, tag)
        if tag not in CONTROL_TAGS or statement.control != tag:  # the second parses it
            return None
        if "chain" in (node := statement.node["TransactionStmt"]):
            return None
        shortcut = self._shortcut(Control(tag, statement.text), ())
        return shortcut._replace(run=lambda *_: None) if shortcut is not None and "options" in node else shortcut

    def reset_shortcut(self, statements: Sequence[Statement]) -> Shortcut | None:
        """Returns the shortcut of statements that have just run, if they are those by which a pool resets a connection
        after each use, or none, by which it tests one. It serves while there is nothing to reset."""
        session, settings, result = self.session, self.session.settings, Result()
        if not statements:
            return Shortcut(lambda *_: result, lambda *_: result, False, ())
        if len(statements) > len(_RESETS) or not _RESETS.issuperset([one.text.upper() for one in statements]):
            return None
        if "pg_catalog" in session.search_path[1:] or not session.engine.shortcuts.are_on:  # a user's function may win
            return None
        values = settings.values.copy()
        counters = [(RunCounter("sql", one.text, is_sampled=False), int(self.is_query(one))) for one in statements]
        for counter, _ in counters[1:]:
            counter.is_part = True

        def run(_session: Session, _values: Sequence[object]) -> Result | None:
            if session.in_transaction or session.holds_state or settings.channels or settings.values != values:
                return None
            for counter, row_count in counters:
                counter.note(session, 0, row_count)
            return result

        return Shortcut(run, run, False, ())

    def setting_shortcut(
        self, statement: Statement, description: Description | None, constants: Sequence[object] = ()
    ) -> Shortcut | None:
        """Returns the shortcut of a statement that has just shown or changed settings, and done nothing else. Its runs
        may change `scope`. `constants`: those of lift(), if they may vary."""
        if not self.session.engine.shortcuts.are_on or self.is_sharded:  # there its settings go with the session
            return None
        bound = None if description is None else description.bound
        if description is None and repeated.is_plain_query(statement):
            with suppress(QueryError):  # the settings that it has left may hide a function of that name
                bound = self._sql.bind(statement)
        way = repeated.of_utility(statement, constants) if bound is None else repeated.of_query(bound, constants)
        if way is None:
            return None
        text = normalized("sql", statement.text) if constants and way.places else statement.text
        counter = RunCounter("sql", text, is_sampled=False)

        def run(session: Session, values: Sequence[object]) -> Result | None:
            if session.transaction_state.is_failed or self.is_sharded:
                return None
            began_s = counter.start_clock()
            try:
                result = way.run(session, values)
            except FALLBACK_ERRORS:
                return None
            counter.note(session, began_s, result.row_count)
            return result

        return Shortcut(run, run, False, way.places)

    def savepoint_shortcut(self, statement: Statement | None, tag: str) -> Shortcut | None:
        """Returns the shortcut of SAVEPOINT or RELEASE. Without a statement, it takes the name as its value."""
        if not self.session.engine.shortcuts.are_on:
            return None
        name = None if statement is None else statement.node["TransactionStmt"]["savepoint_name"]
        counter = RunCounter("sql", f"{tag} $1" if statement is None else statement.text, is_sampled=False)
        result = Result(tag=tag)

        def run(session: Session, values: Sequence[object]) -> Result | None:
            if not session.in_transaction or session.transaction_state.is_failed:
                return None
            began_s = counter.start_clock()
            (session.savepoint if tag == "SAVEPOINT" else session.release)(name or str(values[0]))
            counter.note(session, began_s, 0)
            return result

        return Shortcut(run, run, False, () if name else (0,))

    def _shortcut(self, prepared: Prepared | None, places: Sequence[int | str]) -> Shortcut | None:
        session = self.session
        if prepared is None or session.settings.only_executor is not None or not session.engine.shortcuts.are_on:
            return None
        inline = prepared.run_inline if prepared.may_run_inline else None
        is_change = inline is not None and prepared.effects.may_write
        is_direct_change = prepared.direct is not None and prepared.direct.apply is not None
        return Shortcut(prepared.run, inline, is_change, tuple(map(int, places)), is_direct_change)

    @property
    def scope(self) -> object:
        """What the meaning of a text depends on, beside the catalog. With temporary tables an equal value of the
        session's own may mean something else."""
        session = self.session
        if session.scope is not self._scope[0]:
            self._scope = session.scope, object() if TEMPORARY_SCHEMA in session.search_path else None
        return self._scope, session.settings.only_executor, session.settings.values.get("client_encoding")


class _Conversion:
    """A statement's context (query/context.py) that computes only what a conversion asks for."""

    def __init__(self, session: Session) -> None:
        self._session = session

    @property
    def styles(self) -> Styles | None:
        return self._session.scope.styles

    @property
    def search_path(self) -> tuple[str, ...]:
        return self._session.scope.search_path

    @property
    def timezone(self) -> str:
        return self._session.scope.timezone

    @property
    def zone(self) -> datetime.tzinfo:
        return zone_named(self.timezone)

    def __getattr__(self, name: str) -> object:
        session = self._session
        return getattr(
            context.StatementContext(
                timezone=self.timezone,
                database=session.name,
                role=session.identity.role,
                search_path=self.search_path,
                catalog=session.catalog,
            ),
            name,
        )


def _in_order(keys: Sequence[int | str], kind: object, count: int, parameters: object) -> list[object] | None:
    """Returns the values of $1, $2, ... of a plan, or None if the parameters do not fit."""
    given = cast("dict[int | str, object]", parameters)  # or a list
    try:
        return [given[key] for key in keys] if type(given) is kind and len(given) == count else None
    except (LookupError, TypeError):
        return None


class _Row(NamedTuple):
    """The INSERT for each of the rows, and the types of its parameters as far as they are known."""

    statement: Statement
    types: Sequence[Type | None]
    row_count: int


def _one_row(statement: Statement, types: Sequence[Type | None]) -> _Row | None:
    """Returns None unless the statement inserts many rows that are alike, also in the `types` of their parameters."""
    if statement.parameter_rows is None:
        return None
    row, count = statement.parameter_rows
    own = types[: len(row.parameters)]
    are_alike = not types or (len(types) == len(own) * count and all(map(is_, types, cycle(own))))
    return _Row(row, own, count) if are_alike and VOID not in own else None
