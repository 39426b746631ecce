"""The SQL frontend: texts and parameters in, results out.

    text -> statements (parse.py) -> utility        BEGIN, SET, COPY, EXPLAIN, ...       (utility.py)
                                  -> definition     CREATE, ALTER, DROP, ...             (definitions.py)
                                  -> plan           SELECT, INSERT, UPDATE, DELETE, ...  (queries.py, changes.py)

The cache finds plans by text, types of the parameters, catalog and search path: a repeated statement is neither parsed
nor bound again.
"""
from __future__ import annotations

import datetime
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from decimal import Decimal
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from phantomdb.core._ext.dataclass import dataclass
from phantomdb.core._ext.text import sql_text
from phantomdb.core._ext.values.field_path import FieldMismatch
from phantomdb.core.bounded import Bounded
from phantomdb.core.catalog.objects import TEMPORARY_SCHEMA
from phantomdb.core.query import context, plan
from phantomdb.core.query.builder import Builder, type_of_value
from phantomdb.core.query.errors import (
    CharacterNotInRepertoire, FeatureNotSupported, GroupingError, QueryError, StatementTooComplex, SyntaxFailure,
    UndefinedParameter,
)
from phantomdb.core.query.fast.plans import prepare
from phantomdb.core.query.fast.statements import FastChange, FastStatement
from phantomdb.core.query.planning.rewrite import walk
from phantomdb.core.query.result import Result, RowStream
from phantomdb.core.query.session import StalePlan
from phantomdb.core.query.values.parameters import own_values
from phantomdb.core.values import BIGINT, INT, TYPES_BY_CLASS, Interval, Kind, Type, array, uuid_class
from phantomdb.frontends.sql import parse
from phantomdb.frontends.sql.collections import CollectionFields
from phantomdb.frontends.sql.lifting import LONG_LIST, LongLists, Template, long_lists, row_text, template_of, unified
from phantomdb.frontends.sql.names import Names
from phantomdb.frontends.sql.queries import QueryBinder
from phantomdb.frontends.sql.settings import SessionConfiguration

if TYPE_CHECKING:
    from phantomdb.core.catalog.catalog import Catalog
    from phantomdb.core.query.live import LiveQuery
    from phantomdb.core.query.session import Session
    from phantomdb.frontends.sql.utility import PreparedStatement
    from phantomdb.core.tables.rows import RowTransaction

T = TypeVar("T")
CACHED_TEXTS = 1000
CACHED_PATHS = 100
CACHED_CHARACTERS = 100_000              # of a text; longer ones are not kept, since their trees are large
CHANGES = {"InsertStmt": "INSERT", "UpdateStmt": "UPDATE", "DeleteStmt": "DELETE", "MergeStmt": "MERGE"}
_DEFINITIONS = {"CREATE", "ALTER", "DROP", "COMMENT", "TRUNCATE", "REFRESH", "REINDEX"}
_WITH_PARAMETERS = {"", "SELECT", "WITH", "VALUES", "INSERT", "UPDATE", "DELETE", "MERGE", "EXPLAIN"}

Parameters = Sequence[Any] | Mapping[str, Any]
# The key is the text, or (text, class of each parameter) if the statement fits only those classes.
FastStatements = Bounded[Any, FastStatement]


@dataclass(frozen=True, slots=True)
class BoundStatement:
    """A statement ready to run."""

    statement: plan.Statement
    keys: tuple[int | str, ...]          # indexes or names of the user's parameters for $1, $2, ...
    tag: str
    used: tuple[int, ...]                # ids of the relations it names, views among them
    fast: FastStatement | None           # the fast path, if it has one
    version: int                         # of the catalog it was bound with
    fields: Mapping[int, int]            # versions of the known fields of collections that it was bound with


class PlanCache:
    """The plans of one database, which all sessions share."""

    def __init__(self) -> None:
        self._texts: Bounded[str, list[parse.Statement]] = Bounded(CACHED_TEXTS)
        self._fast: Bounded[Any, FastStatements] = Bounded(CACHED_PATHS)
        # None: the statement has a plan for each way in which its parameters are equal
        self.bound: Bounded[Any, BoundStatement | None] = Bounded(CACHED_TEXTS)
        self.templates: Bounded[str, Template | None] = Bounded(CACHED_TEXTS)          # by shape; None: seen once

    def fast(self, session: Session) -> FastStatements:
        """The fast statements that this session shares with those that look up names in the same schemas. A session
        with temporary tables has its own."""
        if TEMPORARY_SCHEMA in session.search_path:
            return Bounded(CACHED_TEXTS)
        key = session.name, session.scope
        statements = self._fast.get(key)
        return self._fast.put(key, Bounded(CACHED_TEXTS)) if statements is None else statements

    def statements(self, text: str) -> list[parse.Statement]:
        statements = self._texts.get(text)
        if statements is None:
            statements = parse.split(text)
            # Definitions seldom come twice, and the trees of a migration would push out those of queries.
            if len(text) <= CACHED_CHARACTERS and not (statements and statements[0].word in _DEFINITIONS):
                self._texts.put(text, statements)
        return statements


class SqlFrontend:
    """The entry in the group phantomdb.frontends."""

    name = "sql"

    def session(self, session: Session) -> SqlSession:
        return SqlSession(session)


class SqlSession:
    """SQL over one core session."""

    def __init__(self, session: Session) -> None:
        self.session = session
        session.configuration = self.configuration = SessionConfiguration(session)
        self.prepared: dict[str, PreparedStatement] = {}
        self.notices: list[str] = []                         # of the last execute()
        self._plans = session.engine.shared(PlanCache)
        self._scope: Any = None                              # of the session when _fast was chosen
        self._fast: FastStatements = Bounded(CACHED_TEXTS)

    def execute(self, text: str, parameters: Parameters = ()) -> Result:
        """Runs the statements of a text; gives the result of the last. QueryError and its subclasses have the position
        in the text."""
        if self.notices:
            self.notices.clear()
        session = self.session
        if session.scope is not self._scope:
            self._fast, self._scope = self._plans.fast(session), session.scope
        if (parameters.__class__ is tuple or parameters.__class__ is list) and session.only_executor is None:
            fast = self._fast.get(text)
            if fast is not None and (result := fast.run(session, parameters)) is not None:
                return result
            fast = self._fast.get((text, *map(type, parameters)))
            if fast is not None and (result := fast.run(session, parameters)) is not None:
                return result
            if not parameters and (result := self._execute_lifted(text)) is not None:
                return result
        return self._execute(text, parameters)

    def known(self, text: str, parameters: Sequence[Any]) -> FastStatement | None:
        """The fast statement of a text that has just run in this session, or in one like it, if there is one."""
        if self.session.scope is not self._scope:
            self._fast, self._scope = self._plans.fast(self.session), self.session.scope
        return self._fast.get(text) or self._fast.get((text, *map(type, parameters)))

    def _execute_lifted(self, text: str) -> Result | None:
        """Runs a statement with constants in its text by the plan of the statements that differ only in their
        constants. None: there is no such plan yet, or there can be none."""
        lifted = _lifted(text)
        if lifted is None:
            return None
        shape, constants, rows = lifted
        if rows is not None:
            return Result(tag="INSERT", row_count=self.execute_many(row_text(text), unified(rows))) \
                if shape.endswith(sql_text.ROWS) else None
        if not constants:
            return None
        if len(constants) >= LONG_LIST and (long := self._listed(text)) is not None:
            with long.placing():
                return self.execute(long.text, long.lists)
        return self._generally(text, shape, constants, self.execute)

    def _generally(self, text: str, shape: str, constants: list[Any], run: Callable[[str, list[Any]], T]) -> T | None:
        """Calls `run` with the text in which parameters replace the constants. None: as above."""
        templates = self._plans.templates
        template = templates.get(shape)
        if template is None:
            if shape not in templates:                       # analysing a shape pays from its second use on
                templates.put(shape, None)
                return None
            template = self._template(text, len(constants))
            templates.put(shape, template)
        if not template.free:
            return None
        parameters = [constants[index] for index in template.free]
        general = template.text(text, constants)
        try:
            return run(general, parameters)
        except QueryError as error:
            if error.position is not None:
                error.position = template.original_position(text, general, error.position)
            raise

    def _listed(self, text: str) -> LongLists | None:
        """None: it has no long lists, or is of a kind that takes no parameters."""
        long = long_lists(text)
        return long if long is not None and self._plans.statements(long.text)[0].word in _WITH_PARAMETERS else None

    def _template(self, text: str, count: int) -> Template:
        statements = self._plans.statements(text)
        if len(statements) != 1 or "current_query" in text:
            return Template(count, ())
        names = self.names()
        predicates = [index.predicate.bound for schema in names.path() for table in names.catalog.tables(schema)
                      for index in table.indexes if index.predicate is not None]
        fixed = {part.name for part in walk(tuple(predicates)) if isinstance(part, plan.Column)}
        return template_of(statements[0], count, fixed)

    def _execute(self, text: str, parameters: Parameters) -> Result:
        """Parses, binds and runs the text."""
        if not isinstance(text, str):
            raise TypeError(f"a statement is a str, not {type(text).__name__}")
        untyped: object = parameters                         # programs need not be typed
        if not isinstance(untyped, Sequence | Mapping) or isinstance(untyped, str | bytes):
            raise TypeError(f"parameters are a sequence or a mapping, not {type(untyped).__name__}; one alone stands "
                            "in a list: [value]")
        parameters = own_values(parameters)
        self.configuration.text = text
        key = None if self.session.only_executor else _fast_key(text, parameters)
        statements = self._plans.statements(text)
        if len(statements) == 1:
            return self.run(statements[0], parameters, key)
        if parameters:
            raise SyntaxFailure("parameters go with one statement at a time")
        for statement in statements:
            statement.require_syntax()                       # a syntax error in one keeps all from running
        from phantomdb.frontends.sql import texts
        return texts.run(self, statements)

    def execute_many(self, text: str, rows: Sequence[Parameters]) -> int:
        """Runs one statement that changes rows for each of `rows`, all or none, and returns how many rows it changed.
        If all values of each parameter have one type, or are None, it binds the statement once."""
        self.notices.clear()
        statements = self._plans.statements(text)
        if len(statements) != 1 or statements[0].kind not in CHANGES:
            raise SyntaxFailure("INSERT, UPDATE, DELETE or MERGE is expected here, once")
        if not rows:
            return 0
        self._fast, self._scope = self._plans.fast(self.session), self.session.scope
        key = _fast_key(text, rows[0])
        fast = None if key is None else self._fast.get(text) or self._fast.get(key)
        if isinstance(fast, FastChange) and (
                changed := fast.run_many(self.session, rows)) is not None:                 # type: ignore[arg-type]
            return changed
        if (typical := _representative(rows)) is None:
            rows = [own_values(row) for row in rows]
            typical = _representative(rows)
        if typical is not None:
            def work(bound: BoundStatement) -> int:
                assert not isinstance(bound.statement, plan.Query)
                self._learn(key, bound, typical)
                return self.session.execute_many(bound.statement, [_values(bound.keys, row) for row in rows],
                                                 bound.version)

            return self.bound(statements[0], typical, work)
        is_alone = not self.session.in_transaction
        if is_alone:
            self.session.begin()
        try:
            count = sum(max(0, self.run(statements[0], row).row_count) for row in rows)
            if is_alone:
                self.session.commit()
        except BaseException:
            if is_alone:
                self.session.rollback()
            raise
        return count

    def _learn(self, key: tuple[Any, ...] | None, bound: BoundStatement, parameters: Parameters) -> None:
        """Keeps the fast statement for the next run, if there is one."""
        fast = bound.fast
        if fast is None or key is None or bound.keys != tuple(range(len(bound.keys))) or not (
                fast.is_exact or (_are_among(_PLAIN, key[1:]) and not any(map(_is_wide, parameters)))):
            return
        other = self._fast.get(key[0])
        # the first one of a text is found by the text alone, further ones by the classes of the parameters, too
        is_first = other is None or other is fast or not other.is_for(fast.catalog)
        known_by = key[0] if fast.is_exact and is_first else key
        if self._fast.get(known_by) is not fast:
            self._fast.put(known_by, fast)

    def bindings(self, statement: parse.Statement, parameters: Parameters) -> tuple[list[Any], list[Type]]:
        """(values, types) of $1, $2, ..."""
        return (_values(statement.parameters, parameters),
                _types(statement.parameters, *_passed_types(parameters)))

    def call(self, function: int, arguments: Sequence[Any]) -> Any:
        """What a function with a block returns: see routines.py."""
        from phantomdb.frontends.sql import routines
        return routines.call_by_id(self, function, arguments)

    def fire(self, table: Any, trigger: Any, *change: Any) -> Any:
        """What a trigger's function returns: see routines.py."""
        from phantomdb.frontends.sql import routines
        return routines.fire(self, table, trigger, *change)

    def step(self, text: str, parameters: Sequence[Any]) -> Result:
        """Runs one statement inside of another one: of a block, or a trigger."""
        if self.session.scope is not self._scope:
            self._fast, self._scope = self._plans.fast(self.session), self.session.scope
        key = None if self.session.only_executor else _fast_key(text, parameters)
        if key is not None and (fast := self._fast.get(key)) is not None and (
                result := fast.run(self.session, parameters)) is not None:
            return result
        statements = self._plans.statements(text)
        if len(statements) == 1:
            return self.run(statements[0], parameters, key)
        result = Result()
        for statement in statements:                         # of EXECUTE
            result = self.run(statement, parameters)
        return result

    def run(self, statement: parse.Statement, parameters: Parameters = (), key: tuple[Any, ...] | None = None
            ) -> Result:
        """Runs one statement; `key`: its _fast_key, if it is the whole text."""
        try:
            kind = statement.kind
            if statement.word in _DEFINITIONS or statement.is_select_into:
                return self._define(statement, parameters)
            if kind in CHANGES and "CurrentOfExpr" in statement.node[kind].get("whereClause", ()):
                from phantomdb.frontends.sql import cursors
                return self.run(*cursors.at_current(self, statement, parameters))
            if kind == "SelectStmt" or kind in CHANGES:
                def work(bound: BoundStatement) -> Result:
                    self._learn(key, bound, parameters)
                    return self.session.execute(bound.statement, _values(bound.keys, parameters), bound.tag, bound.used,
                                                bound.version)

                return self.bound(statement, parameters, work)
            from phantomdb.frontends.sql import utility
            return utility.run(self, statement, parameters)
        except QueryError as error:
            statement.placed(error)
            raise
        except RecursionError:
            raise StatementTooComplex from None
        except UnicodeEncodeError as error:                  # of a parameter; the text was checked before
            raise CharacterNotInRepertoire(f"half a surrogate pair is not a character: {error.reason}") from None

    def run_with(self, text: str, parameters: Parameters, use: Callable[[RowStream], T]) -> T:
        """execute(), with the result passed to `use`: the rows of a single query are computed as `use` asks for
        them."""
        self.notices.clear()
        if not parameters and len(text) > LONG_LIST and (long := self._listed(text)) is not None:
            with long.placing():
                return self.run_with(long.text, long.lists, use)
        parameters = own_values(parameters)
        if not parameters and self.session.only_executor is None and (lifted := _lifted(text)) is not None:
            shape, constants, rows = lifted
            outcome = None if rows is not None or not constants else self._generally(
                text, shape, constants, lambda general, values: (self._run_with(general, values, use),))
            if outcome is not None:
                return outcome[0]
        return self._run_with(text, parameters, use)

    def _run_with(self, text: str, parameters: Parameters, use: Callable[[RowStream], T]) -> T:
        statements = self._plans.statements(text)
        if len(statements) == 1 and statements[0].kind == "SelectStmt":
            return self.stream(statements[0], use, parameters)
        return use(self.execute(text, parameters))

    def stream(self, statement: str | parse.Statement, use: Callable[[RowStream], T], parameters: Parameters = ()) -> T:
        """Runs one statement and calls `use` with its rows, which may be more than memory holds.
        FeatureNotSupported: it gives no rows. Raises the errors of the statement, and those of `use`."""
        if isinstance(statement, str):
            statements = self._plans.statements(statement)
            if len(statements) != 1:
                raise SyntaxFailure("one statement is expected here")
            statement = statements[0]
        if statement.kind == "SelectStmt" and not statement.is_select_into:
            def work(bound: BoundStatement) -> T:
                values = _values(bound.keys, parameters)
                if isinstance(bound.statement, plan.Query) and bound.statement.locks is None:
                    return self.session.stream(bound.statement, values, use, bound.version)
                result = self.session.execute(bound.statement, values, bound.tag, bound.used, bound.version)
                return use(_with_rows(result))

            return self.bound(statement, parameters, work)
        return use(_with_rows(self.run(statement, parameters)))

    def live(self, text: str, parameters: Parameters = ()) -> LiveQuery:
        """A query whose result is kept up to date, in a session of its own. FeatureNotSupported: it is not a query, or
        locks rows."""
        statements = self._plans.statements(text)
        if len(statements) != 1 or statements[0].kind != "SelectStmt":
            raise FeatureNotSupported("one query is expected here: only a SELECT can be kept up to date")
        parameters, own = own_values(parameters), SqlSession(self.session.another())
        mismatches: Counter[tuple[str, ...]] = Counter()

        from phantomdb.core.query.live import BoundQuery, LiveQuery

        def bind() -> BoundQuery:
            bound = own.bind(statements[0], parameters, mismatches)
            if not isinstance(bound.statement, plan.Query) or bound.statement.locks is not None:
                raise FeatureNotSupported("a live query can neither change nor lock rows")
            return BoundQuery(bound.statement, _values(bound.keys, parameters), bound.version)

        return LiveQuery(own.session, bind, mismatches)

    def _define(self, statement: parse.Statement, parameters: Parameters) -> Result:
        """CREATE, ALTER, DROP, COMMENT, TRUNCATE: all steps in one transaction. The query of CREATE TABLE AS may have
        parameters."""
        from phantomdb.frontends.sql.definitions import ChangeCatalog, Clear, DefinitionBinder, Fill, Restart

        mismatches: Counter[tuple[str, ...]] = Counter()
        types, passed_names = _passed_types(parameters) if statement.parameters else ((), ())

        def work(rows: RowTransaction) -> Result:
            fields = CollectionFields(partial(self.session.engine.fields.of, rows=rows), statement.kind == "ViewStmt")
            builder = Builder(_types(statement.parameters, types, passed_names))
            builder.mismatches = mismatches
            names = Names(rows.catalog, self.session.name, self.session.search_path, fields)
            queries = QueryBinder(builder, names, statement.as_of)
            queries.checks_functions = self.configuration.show("check_function_bodies") != "off"
            if statement.kind == "CreateTableAsStmt":
                queries.past = self._names_then(self._past(statement, parameters), fields)
            definition = DefinitionBinder(queries).bind(statement)
            queries.require_moments_used()
            created, count = 0, -1
            while definition.steps:
                match step := definition.steps.pop(0):       # steps refer to their definition: no cycle may remain
                    case ChangeCatalog():
                        created = self.session.define(rows, step.apply).created
                    case Fill():
                        insert = step.insert(rows.catalog, created)
                        values = _values(statement.parameters, parameters)
                        count = self.session.executor.execute(insert, rows, values, "").row_count
                    case Clear():
                        for table in step.tables:
                            rows.clear(rows.layout(table))
                    case Restart():
                        sequence = rows.catalog.sequence(step.sequence)
                        rows.sequences.set(sequence, sequence.start if step.value is None else step.value, False)
            self.notices += definition.notices
            return Result(tag=definition.tag, row_count=count)

        self._plans.templates.clear()                        # a new partial index may fix other constants
        while True:
            try:
                return self.session.run(work)
            except FieldMismatch as error:                   # in CREATE TABLE AS
                mismatches[error.label] += 1

    # ---------------------------------------------------------------- binding

    def names(self) -> Names:
        """Names as they stand for the next statement."""
        return Names(self.session.catalog, self.session.name, self.session.search_path)

    def bound(self, statement: parse.Statement, parameters: Parameters, use: Callable[[BoundStatement], T]) -> T:
        """Calls `use` with the plan; again with a new one when the catalog has changed before it could run, or a field
        of a collection does not have the type that it has elsewhere."""
        mismatches: Counter[tuple[str, ...]] = Counter()
        # a value that cannot be sent must not fail the transaction
        _types(statement.parameters, *_passed_types(parameters))
        while True:
            with self.session.failing():
                bound = self.bind(statement, parameters, mismatches)
            try:
                return use(bound)
            except StalePlan:
                continue
            except FieldMismatch as error:
                mismatches[error.label] += 1

    def bind(self, statement: parse.Statement, parameters: Parameters = (),
             mismatches: Mapping[tuple[str, ...], int] | None = None) -> BoundStatement:
        """The plan of a query or change, from the cache if it is there. `mismatches`: how often a run has met a field
        of a collection with another type than the known one."""
        try:
            return self._bind(statement, parameters, mismatches)
        except QueryError as error:
            statement.placed(error)
            raise

    def _bind(self, statement: parse.Statement, parameters: Parameters, mismatches: Mapping[tuple[str, ...], int] | None
              ) -> BoundStatement:
        catalog = self.session.catalog
        known = partial(self.session.engine.fields.of, rows=self.session.rows)
        types, names = _passed_types(parameters)
        key: tuple[Any, ...] = (statement.text, types, names, catalog.version, self.session.name, self.session.scope)
        same: dict[int, int] = {}
        if self._plans.bound.get(key, self) is None:
            same = _equal_parameters(statement.parameters, parameters)
            key = (*key, tuple(same.items()))
        past = self._past(statement, parameters)
        if past:
            key = (*key, tuple([then.version for then in past.values()]))
        if not mismatches and (cached := self._plans.bound.get(key)) is not None and all(
                known(catalog.table(table)).version == version for table, version in cached.fields.items()):
            return cached
        builder = Builder(_types(statement.parameters, types, names))
        builder.mismatches, builder.same_parameters, builder.is_kept = dict(mismatches or {}), same, True
        fields = CollectionFields(known)
        queries = QueryBinder(builder, Names(catalog, self.session.name, self.session.search_path, fields),
                              statement.as_of, may_have_steps=True)
        queries.past = self._names_then(past, fields)
        queries.asks_system_columns = statement.asks_system_columns
        bound: plan.Statement
        try:
            # for moments written without a zone
            with context.use(context.StatementContext(timezone=self.session.scope[1])):
                if statement.kind in CHANGES:
                    from phantomdb.frontends.sql.changes import ChangeBinder
                    bound, tag = ChangeBinder(queries).bind(statement.node), CHANGES[statement.kind]
                else:
                    bound, tag = queries.settled(queries.bind(statement.node, may_lock=True)), "SELECT"
            queries.require_moments_used()
            if queries.calls_blocks:
                from phantomdb.frontends.sql.functions import with_rights
                bound = with_rights(bound)
            if queries.steps:
                bound = plan.Steps(tuple(queries.steps), bound)
        except GroupingError:
            if same or not _equal_parameters(statement.parameters, parameters):
                raise
            self._plans.bound.put(key, None)                 # GROUP BY f(?) means the f(?) of the SELECT list
            return self._bind(statement, parameters, mismatches)
        used = tuple(sorted(queries.names.used))
        # a fast statement would not notice new fields of a collection, or that other parameters are equal
        is_plain = not (fields.versions and fields.are_decisive) and not same
        fast = prepare(bound, self.session.executor.prepared, catalog, tag, used) if is_plain else None
        entry = BoundStatement(bound, statement.parameters, tag, used, fast, catalog.version, fields.versions)
        self._plans.bound.put(key, entry)
        return entry

    def _names_then(self, past: Mapping[int, Catalog], fields: CollectionFields) -> dict[int, Names]:
        return {location: Names(then, self.session.name, self.session.search_path, fields)
                for location, then in past.items()}

    def _past(self, statement: parse.Statement, parameters: Parameters) -> dict[int, Catalog]:
        """The catalogs of the moments in AS OF; empty without the values of the parameters."""
        if not statement.as_of or len(parameters) < len(statement.parameters):
            return {}
        from phantomdb.frontends.sql import past
        return past.catalogs(self.session, statement, _types(statement.parameters, *_passed_types(parameters)),
                             _values(statement.parameters, parameters))


def _lifted(text: str) -> tuple[str, list[Any], list[Any] | None] | None:
    """sql_text.lift(), with None for anything that is not a text."""
    try:
        return sql_text.lift(text)
    except (TypeError, UnicodeEncodeError):
        return None


def _equal_parameters(keys: Sequence[int | str], parameters: Parameters) -> dict[int, int]:
    """Numbers of parameters -> the first one with the same value."""
    values = _values(keys, parameters)
    return {index: first for index, value in enumerate(values) if value is not None
            and (first := next(i for i, other in enumerate(values) if other.__class__ is value.__class__
                               and other == value)) < index}


def _with_rows(result: Result) -> Result:
    if not result.has_rows:
        raise FeatureNotSupported("a statement that gives no rows cannot be used here; add RETURNING")
    return result


def _passed_types(parameters: Parameters) -> tuple[tuple[Type, ...], tuple[str, ...]]:
    """(types, names); without names the parameters are positional."""
    if isinstance(parameters, Mapping):
        return tuple([type_of_value(value) for value in parameters.values()]), tuple(parameters)
    return tuple([type_of_value(value) for value in parameters]), ()


def _types(keys: Sequence[int | str], types: Sequence[Type], names: Sequence[str]) -> list[Type]:
    """The type of $1, $2, ..."""
    result = []
    for key in keys:
        if isinstance(key, str):
            if key not in names:
                raise UndefinedParameter(f'no value was given for parameter ":{key}"')
            result.append(types[names.index(key)])
        elif key >= len(types) or names:
            raise UndefinedParameter(f"there is no parameter ${key + 1}: {len(types)} values were given"
                                     f"{_row_hint(types)}")
        else:
            result.append(types[key])
    if not names and len(types) > (used := max([key + 1 for key in keys if isinstance(key, int)], default=0)):
        raise UndefinedParameter(f"{len(types)} values were given for {used} parameters{_row_hint(types)}")
    return result


def _row_hint(types: Sequence[Type]) -> str:
    """A hint, if each value looks like a row."""
    is_meant = len(types) > 1 and all(type_.kind in (Kind.ARRAY, Kind.JSON) for type_ in types)
    return "; for many rows there is executemany() of a cursor (phantomdb.dbapi)" if is_meant else ""


def _representative(rows: Sequence[Parameters]) -> Parameters | None:
    """One row of values whose types are those of all rows; None: the types differ."""
    first = rows[0]
    if isinstance(first, Mapping):
        if any(not isinstance(row, Mapping) or row.keys() != first.keys() for row in rows):
            return None
        named: list[Any] = list(rows)
        typical = {name: _typical([row[name] for row in named]) for name in first}
        return None if any(value is _MIXED for value in typical.values()) else typical
    if any(isinstance(row, Mapping) or len(row) != len(first) for row in rows):
        return None
    values = [_typical(column) for column in zip(*rows, strict=True)]
    return None if any(value is _MIXED for value in values) else values


_MIXED = object()


def _typical(values: Sequence[Any]) -> Any:
    """One of the values, whose type fits all; _MIXED: no type does."""
    classes = {value.__class__ for value in values} - {None.__class__}
    if not classes:
        return None
    if len(classes) > 1 or not _are_among(_UNIFORM, classes):
        return _MIXED
    there = [value for value in values if value is not None]
    if classes == {list}:
        # an empty list fits any type
        types = {type_of_value(value): value for value in [value for value in there if value] or there}
        if len(types) > 1 and not types.keys() <= {array(INT), array(BIGINT)}:
            return _MIXED
        return types[max(types, key=lambda type_: type_ == array(BIGINT))]
    if classes == {datetime.datetime}:                       # with a zone it has another type
        return there[0] if len({value.tzinfo is None for value in there}) == 1 else _MIXED
    if classes == {datetime.time} and any(value.tzinfo for value in there):
        return _MIXED                                        # own_values() turns them into texts
    if classes != {int}:
        return there[0]
    widest = max(there, key=lambda value: value if value >= 0 else ~value)
    return widest if not _is_wide(widest) or all(map(_is_wide, there)) else _MIXED


# Classes whose values have one type. Of whole numbers, one of 64 bits serves for smaller ones too; of lists, each has
# the type that its items give it.
_UNIFORM = {*TYPES_BY_CLASS, datetime.timedelta, dict, list}
# Classes that say enough about the type of a parameter for a fast statement that converts it.
_PLAIN = {*TYPES_BY_CLASS, None.__class__}


def _are_among(known: set[type], classes: Collection[type]) -> bool:
    """Adds the class of UUIDs when its module is loaded: loading it takes 2 ms, and before that there are none."""
    if known.issuperset(classes):
        return True
    uuids = uuid_class()
    if uuids is None or uuids in known:
        return False
    known.add(uuids)
    return known.issuperset(classes)


def _fast_key(text: str, parameters: Parameters) -> tuple[Any, ...] | None:
    """The text and the classes of the parameters; None: they are named."""
    if parameters.__class__ is tuple or parameters.__class__ is list:
        return text, *map(type, parameters)
    return None


def _values(keys: Sequence[int | str], parameters: Parameters) -> list[Any]:
    untyped: Any = parameters
    return [_value(untyped[key]) for key in keys]


def _value(value: Any) -> Any:
    """A parameter as a value of the type that it was bound with (type_of_value)."""
    convert = _CONVERSIONS.get(value.__class__)
    return value if convert is None else convert(value)


def _is_wide(value: Any) -> bool:
    """Whether it is a whole number over 64 bits: it was bound as a numeric."""
    return type(value) is int and not -1 << 63 <= value < 1 << 63


def _items(items: Sequence[Any]) -> list[Any]:
    classes = set(map(type, items))
    if classes == {str} or (classes == {int} and not _is_wide(min(items)) and not _is_wide(max(items))):
        return list(items)                                   # long lists of identifiers
    return [_value(item) for item in items]


_CONVERSIONS: dict[type, Callable[[Any], Any]] = {
    int: lambda value: Decimal(value) if _is_wide(value) else value,
    datetime.timedelta: lambda value: Interval(0, value.days, value.seconds * 1_000_000 + value.microseconds),
    bytearray: bytes, memoryview: bytes,
    list: _items, tuple: _items}
