"""The SQL frontend: texts and parameters in, results out.

    text -> statements (parse.py) -> utility        BEGIN, SET, COPY, EXPLAIN, ...       (utility/)
                                  -> definition     CREATE, ALTER, DROP, ...             (definitions/)
                                  -> plan           SELECT, INSERT, UPDATE, DELETE, ...  (queries.py, changes.py)

The cache (plan_cache.py) finds plans by text, types of the parameters, catalog and search path: a repeated statement is
neither parsed nor bound again. base_session.py binds the statements that are not in it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from itertools import chain, product
from typing import TYPE_CHECKING, TypeVar

from phantomdb.core._ext.support import require_thread
from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql._ext import TypedValues, are_simple, fast_key, parameter_values, passed_types
from phantomdb.frontends.sql.base_session import BaseSqlSession
from phantomdb.frontends.sql.parameters import PLAIN, FastKey, Parameters, parameter_types, representative
from phantomdb.frontends.sql.plan_cache import BoundStatement
from phantomdb.frontends.sql.syntax import parse
from phantomdb.frontends.sql.syntax.lifting import (
    LONG_LIST,
    Constant,
    GeneralText,
    Liftable,
    LongLists,
    Template,
    long_lists,
    unified,
    with_parameter_lists,
)
from phantomdb.frontends.sql.syntax.parse import CHANGES, DEFINITIONS, row_text
from phantomdb.query._ext.prepared import KnownTexts
from phantomdb.query.catalog.objects import Table
from phantomdb.query.errors import (
    CharacterNotInRepertoire,
    FeatureNotSupported,
    QueryError,
    StatementTooComplex,
    SyntaxFailure,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import only_reads
from phantomdb.query.prepared.control import TAGS as CONTROL_TAGS
from phantomdb.query.prepared.control import Control
from phantomdb.query.prepared.statements import Prepared
from phantomdb.query.result import Result, RowStream
from phantomdb.query.values.parameters import own_values

if TYPE_CHECKING:
    from phantomdb.frontends.sql.binding.scope import Variables
    from phantomdb.query.catalog.catalog import Catalog
    from phantomdb.query.catalog.objects import Function
    from phantomdb.query.context import Configuration
    from phantomdb.query.live.queries import LiveQuery
    from phantomdb.query.plans.builder import Builder
    from phantomdb.query.sessions.session import Session
    from phantomdb.query.values import Type

T = TypeVar("T")
_WITH_PARAMETERS = {"", "SELECT", "WITH", "VALUES", "INSERT", "UPDATE", "DELETE", "MERGE", "EXPLAIN"}
_LOOSE = frozenset({Decimal, str})  # the classes of constants whose place decides their type


class SqlFrontend:
    """The entry in the group phantomdb.frontends."""

    name = "sql"

    def session(self, session: Session) -> SqlSession:
        return SqlSession(session)


def settings_of(session: Session) -> Configuration:
    """Returns the service "settings"."""
    configuration: Configuration = session.frontend("sql").configuration
    return configuration


class SqlSession(KnownTexts, BaseSqlSession):
    """SQL over one core session."""

    def execute(self, text: str, parameters: Parameters = ()) -> Result:
        """Runs execute_stored(), but gives json as documents."""
        return self.execute_stored(text, parameters).with_documents()

    def cached(self, text: str, parameters: Sequence[object]) -> Prepared | None:
        """Returns the prepared statement of a text that has just run in this session, or in one like it, if there is
        one."""
        if self.session.scope is not self._scope:
            self._fast, self._scope = self._plans.fast(self.session), self.session.scope
        first, other = self._fast.get(text), self._fast.get((text, *map(type, parameters)))
        return first if other is None or (first is not None and first.takes(parameters)) else other

    def cached_by_shape(self, text: str) -> tuple[Prepared, GeneralText | None] | None:
        """Returns cached() for a text without parameters, and the general text of the prepared statement if that takes
        constants as its values."""
        shape, constants = self._constants(text)
        template = self._plans.templates.get(shape) if constants else None
        if template is not None and template.takes(constants, self.session.scope):
            general = template.general(text, shape, constants, self.session.scope)
            if (fast := self.cached(general.text, general.values)) is not None:
                return fast, general
        return None if (fast := self.cached(text, ())) is None else (fast, None)

    def _execute_lifted(self, text: str) -> Result | None:
        """Runs a statement with constants in its text by the plan of the statements that differ only in their
        constants. Returns None if there is no such plan yet, or there can be none."""
        lifted = _lifted(text)
        if lifted is None or not self.session.engine.shortcuts.are_on:
            return None
        shape, constants, rows = lifted
        if rows is not None:
            return self._insert_constants(shape, rows)
        if len(constants) >= LONG_LIST and (long := self._listed(text)) is not None:
            with long.placing():
                return self._execute_rewritten(long.text, long.lists)
        return self._generally(text, shape, constants, self._execute_rewritten)

    def run_part(self, statement: parse.Statement) -> Result:
        self.session.complete_commit()  # a direct read begins no transaction that would see to that
        if not (statement.is_about_rows and self.session.engine.shortcuts.are_on):
            return self.run(statement)
        earlier = list(self.notices)
        self.notices.clear()
        try:
            rows = statement.constant_rows
            result = self._execute_lifted(statement.text) if rows is None else self._insert_constants(*rows)
        except QueryError as error:
            if error.position is not None:
                error.position += statement.start
            raise
        finally:
            self.notices[:0] = earlier
        return self.run(statement) if result is None else result

    def _insert_constants(self, shape: str, constants: Sequence[tuple[Constant, ...]]) -> Result | None:
        return self.insert_rows(self._plans.statements(row_text(shape))[0], unified(constants))

    def insert_rows(
        self, statement: parse.Statement, rows: Sequence[Sequence[object]], types: tuple[Type, ...] | None = None
    ) -> Result | None:
        """Runs an INSERT of many rows by the `statement` for one. `types`: of the values, if they are declared. Returns
        None if it needs the plan of the whole text."""
        session, example = self.session, rows[0] if types is None else TypedValues(rows[0], types)
        try:
            first = self.bind(statement, example)
        except QueryError:  # the whole text will raise it, with its position
            return None
        if not isinstance(first.statement, plan.Insert):
            return None
        table = session.catalog.get(first.statement.table)
        is_collection = types is None and isinstance(table, Table) and table.is_flexible
        if is_collection and not _LOOSE.isdisjoint(map(type, chain.from_iterable(rows))):  # see _liftable()
            return None
        if session.catalog.has_functions:
            from phantomdb.query.changes.stable_calls import stable_defaults

            if stable_defaults(session.catalog, first.statement.table):
                return None
        prepared = first.prepared
        is_direct = prepared and prepared.direct and prepared.direct.apply_many and not first.statement.returning
        if prepared is not None and is_direct and (count := prepared.run_many(session, rows)) is not None:
            return Result(tag="INSERT", row_count=count)
        if (typical := representative(rows) if types is None else example) is None:
            return None

        def work(bound: BoundStatement) -> Result | None:
            assert isinstance(bound.statement, plan.Insert)
            values = [parameter_values(bound.keys, row) for row in rows]
            return session.insert_rows(bound.statement, values, bound.used, bound.version)

        try:
            return session.backend.run(session, "sql", statement.text, self.bound, statement, typical, work)
        except QueryError as error:
            error.position = None  # it would be one in the text for one row
            raise

    def with_lifted(self, text: str, run: Callable[[parse.Statement, Parameters], T]) -> T | None:
        return self._generally(
            text, *self._constants(text), lambda general, values: run(self._plans.statements(general)[0], values)
        )

    def _constants(self, text: str) -> tuple[str, Sequence[Constant]]:
        """Returns the shape of a text, and those of its constants for which parameters might stand."""
        shape, constants, rows = _lifted(text) or ("", [], None)
        return shape, constants if rows is None and self.session.engine.shortcuts.are_on else ()

    def _generally(
        self, text: str, shape: str, constants: Sequence[Constant], run: Callable[[str, Parameters], T]
    ) -> T | None:
        """Calls `run` with the text in which parameters replace the constants. Returns None if no plan is shared in
        that way."""
        if (template := self._template(text, shape, constants)) is None or template.parameter_count:
            return None
        parameters = [constants[index] for index in template.free]
        general = template.text(text, constants)
        backend = self.session.backend
        before, backend.unlifted = backend.unlifted, text
        self._fast.pop(text, None)  # the plan of its own, which would never be renewed
        try:
            return run(general, parameters)
        except QueryError as error:
            error.position = template.position_of(error, text, constants, self.session.scope)
            raise
        finally:
            backend.unlifted = before

    def _statements(self, text: str, parameters: Parameters) -> Sequence[parse.Statement]:
        try:
            statements = self._plans.statements(text, parameters)
            if len(statements) > 1 and not parameters:
                self._plans.require_syntax(statements)
        except QueryError as error:
            self.session.backend.note_failure(self.session, "sql", text, error.code)
            self._fail_transaction()
            raise
        return statements

    def _fail_transaction(self) -> None:
        """Any error fails a transaction of BEGIN, also one that comes before its statement runs. A routine may still
        catch the errors of its own statements."""
        state = self.session.transaction_state
        if state.has_begun and not state.is_failed and not self.session.call_stack.depth:
            self.session.fail()

    def _listed(self, text: str) -> LongLists | None:
        """Returns the text with parameters for its long lists, or None if it has no such lists or is of a kind that
        takes no parameters."""
        long = long_lists(text)
        return long if long is not None and self._plans.statements(long.text)[0].word in _WITH_PARAMETERS else None

    def generalized(self, text: str) -> GeneralText | None:
        """Returns, for a text that may have parameters, the one in which further parameters replace its constants.
        Returns None if no other text has differed from it only in such constants."""
        shape, constants = self._constants(text)
        template = self._template(text, shape, constants)
        return None if template is None else template.general(text, shape, constants, self.session.scope)

    def _template(self, text: str, shape: str, constants: Sequence[Constant]) -> Template | None:
        """Shows the text to the template of its shape, and returns that if it takes these constants."""
        if not constants:
            return None
        templates = self._plans.templates
        if (template := templates.get(shape)) is None:
            template = templates.put(shape, Template(list(map(hash, constants))))
        elif (after := template.after(constants, lambda: self._liftable(text, constants))) is not template:
            template = templates.put(shape, after)
        return template if template.takes(constants, self.session.scope) else None

    def _liftable(self, text: str, constants: Sequence[Constant]) -> Liftable:
        """A collection converts 1.5 and '2024-03-01' for their fields if they are written so, but stores parameters as
        they are."""
        statements = self._plans.statements(text)
        if len(statements) != 1:
            return Liftable()
        from phantomdb.frontends.sql.liftable import liftable

        names = self.names()
        found = liftable(statements[0], names)
        loose = {number for number in found.constants if type(constants[number]) in _LOOSE}
        if loose and _may_change_collection(statements[0], names.catalog):
            return found._replace(constants=found.constants - loose)
        return found

    def _execute(self, text: str, parameters: Parameters) -> Result:
        """Parses, binds and runs the text."""
        if not isinstance(text, str):
            raise TypeError(f"a statement is a str, not {type(text).__name__}")
        if not are_simple(parameters):
            values: Iterable[object] = parameters
            if type(parameters) not in (tuple, list):
                _require_parameters(parameters)
                values = parameters.values() if isinstance(parameters, Mapping) else parameters
            is_plain = PLAIN.issuperset(map(type, values))
            if not is_plain and (result := self._with_frames(text, parameters)) is not None:
                return result
            parameters = own_values(parameters)
        key = None if self.session.settings.only_executor else fast_key(text, parameters)
        statements = self._statements(text, parameters)
        if len(statements) == 1:
            if len(parameters) >= LONG_LIST and (listed := with_parameter_lists(statements[0], parameters)):
                return self.run(*listed)
            return self.run(statements[0], parameters, key)
        if parameters:
            raise SyntaxFailure("parameters go with one statement at a time")
        from phantomdb.frontends.sql import texts

        return texts.run(self, statements)

    def _with_frames(self, text: str, parameters: Parameters) -> Result | None:
        """Runs a text that has data frames among its parameters. Returns None if it has none."""
        from phantomdb.frontends.sql.given_files import client_files, with_frames

        if (given := with_frames(text, parameters)) is None:
            return None
        from phantomdb.query.loading.queried import repeatable

        text, parameters, frames = given
        frames = {path: repeatable(frame) for path, frame in frames.items()}
        token = client_files.set(lambda path, _is_read: frames.get(path))
        try:
            return self._execute(text, parameters)
        finally:
            client_files.reset(token)

    def execute_many(self, text: str, rows: Sequence[Parameters]) -> int:
        """Runs one statement that changes rows for each of `rows`, all or none, and returns how many rows it changed.
        If all values of each parameter have one type, or are None, it binds the statement once."""
        self.notices.clear()
        statement, self.configuration.text = self._change_in(text, rows), text
        if not rows:
            return 0
        self._fast, self._scope = self._plans.fast(self.session), self.session.scope
        key = fast_key(text, rows[0])
        prepared = None if key is None or isinstance(rows[0], dict) else self._fast.get(text) or self._fast.get(key)
        if prepared and (changed := prepared.run_many(self.session, rows)) is not None:  # type: ignore[arg-type]
            return changed

        def counted() -> int:
            count = self._execute_many(statement, rows, key)
            self.session.backend.note_rows(count)
            return count

        return self.session.backend.run(self.session, "sql", text, counted)

    def _execute_many(self, statement: parse.Statement, rows: Sequence[Parameters], key: FastKey | None) -> int:
        if (typical := representative(rows)) is None:
            rows = [own_values(row) for row in rows]
            typical = representative(rows)
        if typical is not None:

            def work(bound: BoundStatement) -> int:
                self._learn(key, bound, typical)
                return self.session.execute_many(
                    bound.statement, [parameter_values(bound.keys, row) for row in rows], bound.version
                )

            return self.bound(statement, typical, work)
        return sum(max(0, result.row_count) for result in self._one_by_one(statement, rows))

    def _one_by_one(self, statement: parse.Statement, rows: Sequence[Parameters]) -> list[Result]:
        """Runs the statement for each row, as parts of one statement: all take effect, or none."""
        for row in rows:  # a value that cannot be sent must not fail the transaction
            parameter_types(statement.parameters, *passed_types(row))
        return self.session.run_routine(lambda: [self._execute_rewritten(statement.text, row) for row in rows])

    def execute_each(self, text: str, rows: Sequence[Parameters]) -> Result:
        """Runs execute_many() with a result, which has the rows of RETURNING."""
        for row in rows:
            if type(row) is not tuple:
                _require_parameters(row)
        statement, self.configuration.text = self._change_in(text, rows), text
        tag = CHANGES[statement.kind]
        if not rows or "returningList" not in (parse.change_in(statement.node) or ()):
            return Result(tag=tag, row_count=self.execute_many(text, rows))

        def work() -> Result:
            results = self._one_by_one(statement, [own_values(row) for row in rows])
            returned = [row for result in results for row in result.fetchall()]
            self.session.backend.note_rows(len(returned))
            return Result(results[0].names, results[0].types, returned, None, tag, len(returned))

        return self.session.backend.run(self.session, "sql", text, work)

    def _change_in(self, text: str, rows: Sequence[Parameters]) -> parse.Statement:
        statements = self._plans.statements(text, rows[0] if rows else ())
        if len(statements) != 1 or statements[0].kind not in CHANGES:
            raise SyntaxFailure("INSERT, UPDATE, DELETE or MERGE is expected here, once")
        return statements[0]

    def call_procedure(self, procedure: Function, arguments: Sequence[object]) -> Sequence[object]:
        from phantomdb.frontends.sql.routines import run

        return run.call_procedure(self, procedure, arguments)

    def define(self, statement: parse.Statement, variables: Callable[[Builder], Variables]) -> Result:
        from phantomdb.frontends.sql.definitions import statements as definitions

        return definitions.run(self, statement, (), variables)

    def run(self, statement: parse.Statement, parameters: Parameters = (), key: FastKey | None = None) -> Result:
        require_thread()
        session = self.session
        if session.backend.statement is not None and session.backend.program_depth < 0:
            return self._run(statement, parameters, key)
        return session.backend.run(
            session, "sql", session.backend.unlifted or statement.text, self._run, statement, parameters, key
        )

    def _run(self, statement: parse.Statement, parameters: Parameters, key: FastKey | None) -> Result:
        is_bound = False  # then the session fails the transaction, but not for parameters that no driver could send
        try:
            kind = statement.kind
            if statement.word in DEFINITIONS or statement.is_select_into:
                from phantomdb.frontends.sql.definitions import statements as definitions

                if self.session.call_stack.depth:
                    self.session.backend.note_inner_definition(statement.text)
                return definitions.run(self, statement, parameters)
            if kind in CHANGES and parse.change_at_cursor(statement.node) is not None:
                from phantomdb.frontends.sql.utility import cursors

                result = self.run(*cursors.at_current(self, statement, parameters))
                return cursors.settled(self, cursors.cursor_and_table(statement)[0], statement, result)
            if kind == "SelectStmt" or kind in CHANGES:

                def work(bound: BoundStatement) -> Result:
                    self._learn(key, bound, parameters)
                    result = bound.execute(self.session, parameter_values(bound.keys, parameters))
                    if self.session.reports_conflicts_early:
                        self.session.report_conflict()
                    return result

                is_bound = True
                return self.bound(statement, parameters, work)
            if key is not None and statement.word in CONTROL_TAGS and statement.text.strip().upper() == statement.word:
                self._fast.put(key[0], Control(statement.word, statement.text))
            from phantomdb.frontends.sql.utility import statements as utility

            return utility.run(self, statement, parameters)
        except QueryError as error:
            statement.placed(error)
            if not is_bound:
                self._fail_transaction()
            raise
        except RecursionError:
            raise StatementTooComplex from None
        except UnicodeEncodeError as error:  # of a parameter; the text was checked before
            raise CharacterNotInRepertoire(f"half a surrogate pair is not a character: {error.reason}") from None

    def run_with(self, text: str, parameters: Parameters, use: Callable[[RowStream], T]) -> T:
        """Runs execute(), with the result passed to `use`: the rows of a single query are computed as `use` asks for
        them."""
        self.notices.clear()
        self.configuration.text = text
        if not parameters and len(text) > LONG_LIST and (long := self._listed(text)) is not None:
            with long.placing():
                return self._run_with(long.text, long.lists, use)
        parameters = own_values(parameters)
        if not parameters and self.session.settings.only_executor is None:
            outcome = self._generally(
                text, *self._constants(text), lambda general, values: (self._run_with(general, values, use),)
            )
            if outcome is not None:
                return outcome[0]
        return self._run_with(text, parameters, use)

    def _run_with(self, text: str, parameters: Parameters, use: Callable[[RowStream], T]) -> T:
        statements = self._statements(text, parameters)
        if len(statements) == 1:
            statement, values = with_parameter_lists(statements[0], parameters) or (statements[0], parameters)
            if statement.kind == "SelectStmt":
                return self.stream(statement, use, values)
        return use(self._execute_rewritten(text, parameters))

    def live(self, text: str, parameters: Parameters = ()) -> LiveQuery:
        """Returns a query whose result is kept up to date, in a session of its own. Raises FeatureNotSupported if it is
        not a query, or locks rows."""
        statements = self._plans.statements(text, parameters)
        if len(statements) != 1 or statements[0].kind != "SelectStmt":
            raise FeatureNotSupported("one query is expected here: only a SELECT can be kept up to date")
        parameters, own = own_values(parameters), SqlSession(self.session.another())
        mismatches: Counter[tuple[str, ...]] = Counter()

        from phantomdb.query.live.queries import BoundQuery, LiveQuery, LiveResult

        def bind() -> BoundQuery:
            bound = own.bind(statements[0], parameters, mismatches)
            if not isinstance(bound.statement, plan.Query) or not only_reads(bound.statement):
                raise FeatureNotSupported("a live query can neither change nor lock rows")
            return BoundQuery(bound.statement, parameter_values(bound.keys, parameters), bound.version)

        return LiveQuery(LiveResult(own.session, bind, mismatches))


def _may_change_collection(statement: parse.Statement, catalog: Catalog) -> bool:
    """Looks in all schemas, since sessions with any search path share a template."""
    changes = filter(None, map(parse.change_in, parse.nodes_in(statement.node)))
    names = {change["relation"]["relname"] for change in changes}
    schemas = (schema.id for database in catalog.databases() for schema in catalog.schemas(database.id))
    relations = (catalog.find((schema,), name) for schema, name in product(schemas, names))
    return any(isinstance(relation, Table) and relation.is_flexible for relation in relations)


def _require_parameters(parameters: object) -> None:
    """Programs need not be typed."""
    if not isinstance(parameters, Sequence | Mapping) or isinstance(parameters, str | bytes):
        raise TypeError(
            f"parameters are a sequence or a mapping, not {type(parameters).__name__}; one alone stands "
            "in a list: [value]"
        )


def _lifted(text: str) -> tuple[str, Sequence[Constant], Sequence[tuple[Constant, ...]] | None] | None:
    """Returns sql_text.lift(), with None for anything that is not a text."""
    try:
        return sql_text.lift(text)
    except (TypeError, UnicodeEncodeError):
        return None
