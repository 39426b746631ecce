"""The SQL in the body of a routine: statements and expressions that may name its variables.

    INSERT INTO log (id, note) VALUES (NEW.id, note)

Each is bound when it first runs, with its variables as typed parameters, and again only after the catalog, the search
path or the type of a record has changed. A query or an expression also outlasts the definitions of tables that it has
nothing to do with. An expression that reads no table is evaluated without an executor, also after SELECT or PERFORM.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from phantomdb.core._ext.support import require_thread
from phantomdb.frontends.sql._ext import IS_NULL, WHOLE, Arguments, ExpressionRuns, PlanFields, StatementRuns
from phantomdb.frontends.sql.binding import clauses as c
from phantomdb.frontends.sql.binding.binders import BaseQueryBinder
from phantomdb.frontends.sql.binding.expressions import ExpressionBinder
from phantomdb.frontends.sql.binding.scope import Scope, Variables
from phantomdb.frontends.sql.binding.subscripts import with_subscripts
from phantomdb.frontends.sql.routines.array_changes import in_place
from phantomdb.frontends.sql.routines.calls import bind_procedure
from phantomdb.frontends.sql.routines.frame import FOUND, Frame, Namespace, Target, converted, held_value
from phantomdb.frontends.sql.routines.inlining import inlined
from phantomdb.frontends.sql.routines.overloads import Invocation
from phantomdb.frontends.sql.routines.parse import CONFLICTS
from phantomdb.frontends.sql.syntax.parse import CHANGES, Statement, change_at_cursor, names_of
from phantomdb.query import context
from phantomdb.query._ext.values import ColumnValue, EvaluationContext, FieldMismatch, RowExpression, RowFunction
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Function
from phantomdb.query.catalog.signatures import signature_of
from phantomdb.query.errors import (
    CardinalityViolation,
    FeatureNotSupported,
    QueryError,
    SyntaxFailure,
    UndefinedParameter,
)
from phantomdb.query.functions.properties import Operation
from phantomdb.query.planning.routes import FunctionBodies
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder
from phantomdb.query.plans.conditions import conjuncts
from phantomdb.query.plans.declared_types import declared_row, with_cast_hidden
from phantomdb.query.plans.evaluate import compile_expression
from phantomdb.query.plans.facts import CONTEXT, ROUTINE, SUBQUERY, VOLATILE, WRITES, facts, traits_of
from phantomdb.query.plans.rewrite import substitute, transform, walk
from phantomdb.query.prepared.needs import needs_session
from phantomdb.query.result import Result
from phantomdb.query.sessions.session import StalePlan
from phantomdb.query.values import BIGINT, BOOL, TEXT, Composite, Type, record
from phantomdb.query.values.coercion import undeclared

if TYPE_CHECKING:
    from phantomdb.frontends.sql.plan_cache import BoundStatement
    from phantomdb.query.execution.dependencies import Dependencies
    from phantomdb.query.executors.rows.paused import LazyRows

KEPT_PLANS = 32  # of one statement: for other search paths, records of other types, and sessions with temporary tables
NEWEST_PLANS = 4  # of those, which stay when the stored catalog changes, and may serve the new one
_OF_STEP = FOUND, IS_NULL  # holds the place of a parameter whose value a step gives
_NO_TABLE = plan.Values((), ((),))
_OF_A_BINDING = (
    *("arguments", "evaluate", "row", "type", "dependencies", "named", "expression"),
    *("is_volatile", "needs_context", "calls_routines", "writes_beside_calls"),
)
_Input = tuple[int, int]  # (slot, field)
_MostRows = Callable[[Frame], int]  # the same for all frames of one scope
_Mismatches = Mapping[tuple[str, ...], int]  # how often a field of a collection has had another type


class FrameVariables(Variables):
    """The variables as parameters of one plan. `inputs`: what each parameter is; `types`: of the variables that were
    looked at, by slot; `named`: those, or their fields."""

    def __init__(self, builder: Builder, frame: Frame, namespace: Namespace, statement: Statement) -> None:
        self._builder, self._frame, self._namespace, self._statement = builder, frame, namespace, statement
        self.conflict = namespace.conflict or CONFLICTS[frame.session.scope.plpgsql.variable_conflict]
        self.routine = frame.function
        self.named: list[Target] = []
        self.inputs: list[_Input] = []
        self.types: dict[int, Type | None] = {}

    def find(self, names: Sequence[str]) -> Callable[[], plan.Expression] | None:
        target = self._namespace.find(names, self._frame.is_row)
        return None if target is None else partial(self._value, target)

    def numbered(self, number: int) -> plan.Expression:
        index = self._statement.parameters[number - 1]
        name = f"${index + 1}" if isinstance(index, int) else f":{index}"
        if (target := self._namespace.find([name])) is None:
            raise UndefinedParameter(f"there is no parameter {name}")
        return self._value(target)

    def table(self, name: str) -> tuple[bool, Composite] | None:
        return self._frame.tables.get(name)

    def values(self) -> list[object]:
        values: list[object] = Arguments(self.inputs)(self._frame.values)
        return values

    def _value(self, target: Target) -> plan.Expression:
        slot = target.variable.slot
        type_ = self.types[slot] = self._frame.types[slot]
        self.named.append(target)
        if target.field is not None:
            row, position = self._frame.field(target.variable, target.field)
            return self._parameter((slot, position), row.types[position])
        if type_ is None:
            return self._builder.literal(None)
        if type_.composite is None:
            return self._parameter((slot, WHOLE), type_)
        fields = [self._parameter((slot, position), field) for position, field in enumerate(type_.composite.types)]
        return self._builder.row(type_, fields, self._parameter((slot, IS_NULL), BOOL))

    def _parameter(self, source: _Input, type_: Type) -> plan.Parameter:
        if source not in self.inputs:
            types = self._builder.parameter_types
            self.inputs += [*[_OF_STEP] * (len(types) - len(self.inputs)), source]
            types.append(type_)
        return plan.Parameter(type_, self.inputs.index(source))


class Plan(PlanFields):
    """One binding of a statement. `dependencies`: by which it may serve other catalogs, too."""

    __slots__ = (
        "_is_brief",
        "calls_routines",
        "dependencies",
        "expression",
        "invocation",
        "named",
        "stored_version",
        "writes_beside_calls",
    )
    invocation: Invocation
    named: list[Target]

    def __init__(self, frame: Frame) -> None:
        super().__init__(frame)
        self.row = self.type = TEXT
        self.stored_version, self.writes_beside_calls = frame.rows.catalog.stored_version, False
        self.dependencies: Dependencies | None = None
        self.calls_routines = False
        self.expression: plan.Expression | None = None  # that `evaluate` computes; None: a variable
        self._is_brief: bool | None = None

    def may_run_inline(self) -> bool:
        """Whether a server's loop may call `evaluate`."""
        if self._is_brief is None:
            from phantomdb.query.planning.brevity import is_brief  # only a server asks

            self._is_brief = self.expression is None or is_brief(self.expression, is_in_session=True)
        return self._is_brief

    def replaces(self, other: Plan) -> bool:
        own, others = ([type_ and type_.name for _, type_ in one.types] for one in (self, other))  # see FROM_ZERO
        return (self.version, self.scope, self.types, own) == (other.version, other.scope, other.types, others)

    def moved(self, frame: Frame) -> Plan | None:
        """Returns the same binding for the frame's catalog, or None if the statement might mean something else now."""
        catalog = frame.rows.catalog
        if self.dependencies is None or not self.fits(frame) or not self.dependencies.hold_in(catalog):
            return None
        moved = Plan(frame)
        moved.types.extend([(slot, frame.types[slot]) for slot, _ in self.types])
        for name in _OF_A_BINDING:
            setattr(moved, name, getattr(self, name))
        if self.evaluate is None:
            moved.bound = frame.sql.for_catalog(self.bound, catalog, is_typed=True)
        return moved


class EmbeddedStatement(StatementRuns):
    """A statement of a body. `most_rows`: those of a query that are wanted. May raise SyntaxFailure or
    FeatureNotSupported."""

    REBINDING = StalePlan, FieldMismatch  # after which a run binds the statement again

    def __init__(self, text: str | Statement, namespace: Namespace, most_rows: _MostRows | None = None) -> None:
        self.statement = Statement(text) if isinstance(text, str) else text
        self.namespace, self._most_rows = namespace, most_rows
        kind, node = self.statement.kind, self.statement.node
        if kind == "TransactionStmt":
            raise FeatureNotSupported(
                f"{self.statement.word} is not supported here: a body has only PL/pgSQL's own COMMIT and ROLLBACK"
            )
        self._is_planned = (kind == "SelectStmt" and not self.statement.is_select_into) or (
            kind in CHANGES and change_at_cursor(node) is None
        )
        self._plans = []

    def _run_unplanned(self, frame: Frame) -> tuple[Result, Type]:
        require_thread()
        if self.statement.kind in ("CreateTableAsStmt", "SelectStmt"):
            result = frame.sql.define(
                self.statement, partial(FrameVariables, frame=frame, namespace=self.namespace, statement=self.statement)
            )
        elif self.statement.kind == "ExplainStmt" and frame.tables:
            raise FeatureNotSupported("EXPLAIN in a trigger with transition tables is not supported")
        else:
            result = frame.sql.run(self.statement)
        return result, undeclared(record(result.names, result.types))

    def open(self, frame: Frame) -> tuple[LazyRows | Result, Type]:
        """Does what run() does, for a cursor or a loop: many rows are computed as they are asked for."""
        if self._is_planned:
            planned = self._plan(frame)
            with suppress(StalePlan):
                if (rows := paused(frame, planned.bound, planned.arguments(frame.values))) is not None:
                    return rows, planned.row
        return self.run(frame)

    def prepare(self, frame: Frame) -> None:
        """Raises the errors of planning a query, without running it."""
        self._plan(frame)

    def parameters(self, frame: Frame) -> Iterator[tuple[str, str | None]]:
        """Yields the names and the values of the variables that the statement has just used."""
        named = dict.fromkeys(self._plan(frame).named if self._is_planned else ())
        for target in sorted(named, key=lambda item: (item.field is not None, item.variable.slot)):
            yield target.field or target.variable.name, frame.text_of(target)

    def _counted(self, error: Exception, mismatches: _Mismatches | None) -> _Mismatches | None:
        if not isinstance(error, FieldMismatch):
            return mismatches
        return {**(mismatches or {}), error.label: (mismatches or {}).get(error.label, 0) + 1}

    def _new_plan(self, frame: Frame, mismatches: _Mismatches | None) -> Plan:
        others = self._plans
        moved = (other.moved(frame) for other in ([] if mismatches else others[:NEWEST_PLANS]))
        planned = next(filter(None, moved), None) or self._bound_plan(frame, mismatches)
        kept = [other for other in others if not planned.replaces(other)]
        older = [other for other in kept[NEWEST_PLANS:] if other.stored_version == planned.stored_version]
        self._plans = [planned, *kept[:NEWEST_PLANS], *older][:KEPT_PLANS]
        return planned

    def _bound_plan(self, frame: Frame, mismatches: _Mismatches | None) -> Plan:
        queries, planned = frame.sql.binder(self.statement, [], mismatches), Plan(frame)
        queries.names.routine = frame.function
        variables = queries.variables = FrameVariables(queries.builder, frame, self.namespace, self.statement)
        with frame.sql.binding(queries.names):
            self._bind(frame, queries, planned)
        planned.arguments, planned.named = Arguments(variables.inputs), variables.named
        planned.types.extend(variables.types.items())
        if frame.function is not None and planned.evaluate is None and frame.session.engine.store.is_sharded:
            _note_for_routes(frame, frame.function, self.statement.text, planned.bound.statement, variables.inputs)
        return planned

    def _bind(self, frame: Frame, queries: BaseQueryBinder, planned: Plan) -> None:
        queries.makes_table = True
        tree = queries.statement(self.statement.node)
        planned.row = declared_row(tree, queries.names.catalog.view_types, has_variables=True)
        tree = transform(tree, with_cast_hidden)
        most_rows = self._most_rows and self._most_rows(frame)
        if isinstance(tree, plan.Query) and most_rows and (not _is_short(tree.plan, queries.names.catalog)):
            tree = replace(tree, plan=plan.Limit(tree.plan, plan.Literal(BIGINT, most_rows)))
        self._keep(frame, queries, planned, tree)

    def _keep(self, frame: Frame, queries: BaseQueryBinder, planned: Plan, tree: plan.Query | plan.Change) -> None:
        planned.bound = frame.sql.planned(queries, tree, CHANGES.get(self.statement.kind, "SELECT"))
        planned.is_volatile = bool(traits_of(planned.bound.statement) & VOLATILE)
        if not (queries.opened_frames or frame.session.engine.store.is_sharded):
            planned.dependencies = frame.sql.dependencies(queries.names, planned.bound.statement)


def paused(frame: Frame, bound: BoundStatement, values: Sequence[object]) -> LazyRows | Result | None:
    """Returns Session.paused() for a statement of a body."""
    session = frame.session
    if not isinstance(bound.statement, plan.Query) or bound.fields or session.call_stack.read_relations is not None:
        return None
    return session.paused(bound.statement, values, bound.used, bound.version)


def _note_for_routes(
    frame: Frame, function: Function, text: str, statement: plan.Statement, inputs: Sequence[_Input]
) -> None:
    """Lets calls of the function go to the node of this statement's rows."""
    passed = {
        slot: parameter.passed
        for slot, parameter in enumerate(signature_of(function, frame.rows.catalog).parameters, 1)
        if parameter.passed is not None and not function.is_trigger
    }
    arguments = {index: passed[slot] for index, (slot, field) in enumerate(inputs) if field == WHOLE and slot in passed}
    frame.session.engine.shared(FunctionBodies).note(function, text, (statement, arguments))


def _is_short(node: plan.Node, catalog: Catalog) -> bool:
    """Returns whether a query has a LIMIT of its own, or one row at most."""
    below = node.input if isinstance(node, plan.Project) else node
    if isinstance(below, plan.Filter) and isinstance(scan := below.input, plan.Scan):
        fixed = {
            side
            for part in conjuncts(below.condition)
            if isinstance(part, plan.Call) and part.operation is Operation.EQUAL
            for side, other in (part.arguments, part.arguments[::-1])
            if not facts(other).columns
        }
        sources = {item.source for item in scan.columns if item.column in fixed}
        return sources.issuperset(catalog.table(scan.table).primary_key)
    return isinstance(node, plan.Limit) or below == _NO_TABLE or (isinstance(below, plan.Aggregate) and not below.keys)


def _held_type(type_: Type) -> Type:
    """Returns the type of an expression for the routine. A record variable takes over that of a row."""
    return type_ if type_.innermost.composite is None else undeclared(type_)


def _only_value(query: plan.Query) -> plan.Expression | None:
    """Returns the expression of a query that has one column, and neither a table nor a subquery."""
    tree = query.plan
    if len(query.columns) != 1 or not isinstance(tree, plan.Project) or facts(tree).traits & SUBQUERY:
        return None
    below, value = tree.input, tree.items[0].expression
    if isinstance(below, plan.Project) and isinstance(value, plan.Literal):  # an untyped literal has become a text
        below = below.input
    return value if below == _NO_TABLE else None


class _Evaluated(EmbeddedStatement, ExpressionRuns):
    """A SELECT whose plan may be a compiled expression, which needs no executor."""

    def _compile(
        self, frame: Frame, queries: BaseQueryBinder, planned: Plan, query: plan.Query, value: plan.Expression
    ) -> None:
        value = inlined(queries, value) if queries.calls_routines else value
        assert isinstance(queries.variables, FrameVariables)
        inputs = queries.variables.inputs
        planned.evaluate, planned.type = self._in_place(frame, value, inputs) or (
            _compiled(value, inputs),
            _held_type(query.columns[0].type),
        )
        planned.expression, planned.needs_context = value, bool(facts(value).traits & CONTEXT)
        planned.is_volatile = bool(facts(value).traits & VOLATILE)
        planned.calls_routines = bool(facts(value).traits & ROUTINE)
        planned.dependencies = frame.sql.dependencies(queries.names, query)
        planned.writes_beside_calls = (
            bool(facts(value).traits & WRITES) and len([*filter(plan.called_routine, walk(value))]) > 1
        )

    def _in_place(
        self, _frame: Frame, _value: plan.Expression, _inputs: Sequence[_Input]
    ) -> tuple[RowExpression, Type] | None:
        return None

    def _value_in_context(self, frame: Frame, planned: Plan) -> object:
        evaluate = planned.evaluate
        assert evaluate is not None
        if planned.is_volatile:
            frame.session.call_stack.volatile_steps += 1
        if planned.calls_routines:  # a STABLE one reads at the snapshot of this statement
            frame.session.transaction_state.renew(frame.rows)
        if planned.writes_beside_calls:
            return frame.session.computed(frame.rows, partial(evaluate, frame.values))
        if _is_current(context.current(), frame):
            return evaluate(frame.values)
        with frame.session.context(frame.rows):
            return evaluate(frame.values)


class EmbeddedSelect(_Evaluated):
    """The query of SELECT ... INTO or PERFORM, which often only computes a value."""

    def __init__(self, text: str | Statement, namespace: Namespace, most_rows: _MostRows | None = None) -> None:
        super().__init__(text, namespace, most_rows)
        self._slot = -1

    def run(self, frame: Frame) -> tuple[Result, Type]:
        if not self._is_planned:
            return self._run_unplanned(frame)
        if (planned := self._plan(frame)).evaluate is None:
            result, planned = self._run(frame, planned)
            return result, planned.row
        row = planned.row.composite
        assert row is not None
        return Result(row.names, row.types, [self.value(frame)[:1]], None, "SELECT", 1), planned.row

    def _keep(self, frame: Frame, queries: BaseQueryBinder, planned: Plan, tree: plan.Query | plan.Change) -> None:
        """It stays a statement if it may have to wait for a lock and run again, or may tell the route of its caller."""
        assert isinstance(tree, plan.Query)
        value = None if frame.session.engine.store.is_sharded else _only_value(tree)
        if value is None or value.type.composite is not None or needs_session(value, tries_functions=True):
            super()._keep(frame, queries, planned, tree)
            return
        self._compile(frame, queries, planned, tree, value)


class EmbeddedExpression(_Evaluated):
    """An expression of a body, which is the rest of a SELECT."""

    def __init__(self, text: str, namespace: Namespace) -> None:
        super().__init__(f"SELECT {text}", namespace)
        if not self._is_planned:
            raise SyntaxFailure('syntax error at or near "INTO"')
        select = self.statement.node["SelectStmt"]
        only = (
            select["targetList"][0]["ResTarget"]["val"]
            if len(select) == 3 and len(select.get("targetList", ())) == 1
            else {}
        )
        self._names = names_of(only["ColumnRef"]["fields"]) if "ColumnRef" in only else []
        target = namespace.find(self._names) if len(self._names) == 1 else None
        self._slot = -1 if target is None else target.variable.slot
        self._is_null, self._unknown = "isnull" in only.get("A_Const", ()), TEXT
        self.assigned_slot: int | None = None  # of the variable that always takes its value

    def value_as(self, frame: Frame, type_: Type) -> Any:
        return converted(*self.value(frame), type_)

    def _as_boolean(self, value: object, type_: Type) -> object:
        return converted(value, type_, BOOL)

    def _value_of_query(self, frame: Frame, planned: Plan) -> tuple[object, Type]:
        result, planned = self._run(frame, planned)
        rows = result.fetchall()
        if len(rows) > 1:
            raise CardinalityViolation("query returned more than one row")
        return held_value(rows[0][0] if rows else None, planned.type), planned.type

    def _bind(self, frame: Frame, queries: BaseQueryBinder, planned: Plan) -> None:
        target = self.namespace.find(self._names, frame.is_row) if self._names else None
        if target and target.field is None:  # label.variable
            slot = target.variable.slot
            planned.evaluate, planned.type = ColumnValue(slot), frame.types[slot] or TEXT
            planned.types.append((slot, frame.types[slot]))
            return
        query = self._query(queries)
        if len(query.columns) != 1:
            raise SyntaxFailure(f"query returned {len(query.columns)} columns")
        planned.type = _held_type(query.columns[0].type)
        if (value := _only_value(query)) is None:
            self._keep(frame, queries, planned, query)
        else:
            self._compile(frame, queries, planned, query, value)

    def _in_place(
        self, frame: Frame, value: plan.Expression, inputs: Sequence[_Input]
    ) -> tuple[RowExpression, Type] | None:
        """A variable with a domain is left out: it must keep its value if the check fails."""
        slot = self.assigned_slot
        if slot is None or (slot, WHOLE) not in inputs or slot in frame.domains:
            return None
        variable = plan.Parameter(frame.types[slot] or TEXT, inputs.index((slot, WHOLE)))
        evaluate = in_place(value, variable, slot, partial(_compiled, inputs=inputs))
        return None if evaluate is None else (RowFunction(evaluate), variable.type)

    def _query(self, queries: BaseQueryBinder) -> plan.Query:
        return queries.resolve_types(queries.bind(self.statement.node))


def _is_current(running: context.StatementContext, frame: Frame) -> bool:
    """Returns whether the context of the statement around the routine has not been outdated by the routine."""
    scope = frame.session.scope
    return (
        running.catalog is frame.rows.catalog
        and running.configuration is frame.session.configuration
        and (running.search_path, running.timezone, running.role) == (scope.search_path, scope.timezone, scope.role)
    )


def _compiled(value: plan.Expression, inputs: Sequence[_Input]) -> RowExpression:
    """Parameters become columns, since threads share the compiled expression."""
    value = substitute(
        value, lambda part, _: plan.Column(part.type, part.index) if isinstance(part, plan.Parameter) else None
    )
    slots = {index: slot for index, (slot, field) in enumerate(inputs) if field == WHOLE}
    type_ = value.type
    if len(slots) == len(inputs) and type_.composite is None:
        return compile_expression(value, slots, EvaluationContext())
    evaluate = Arguments(
        inputs, compile_expression(value, {index: index for index in range(len(inputs))}, EvaluationContext())
    )
    return evaluate if type_.composite is None else RowFunction(lambda values: held_value(evaluate(values), type_))


class ChangedElement(EmbeddedExpression):
    """The value of an array, jsonb or a row after a[1] := 2. Its text is `a[1], 2`. `name_count`: how many of the
    leading names stand for that value: two of `new.price.amount`."""

    def __init__(self, text: str, namespace: Namespace, name_count: int) -> None:
        super().__init__(text, namespace)
        self._name_count = name_count

    def _query(self, queries: BaseQueryBinder) -> plan.Query:
        binder = ExpressionBinder(queries, Scope(), c.SET)
        target, *values = [item["ResTarget"]["val"] for item in self.statement.node["SelectStmt"]["targetList"]]
        if len(values) != 1:
            raise SyntaxFailure(f"assignment source returned {len(values)} columns")
        place = target.get("A_Indirection") or {"arg": target, "indirection": []}
        fields = place["arg"].get("ColumnRef", {}).get("fields", [])
        own, parts = fields[: self._name_count], fields[self._name_count :]
        before = binder.bind({"ColumnRef": {"fields": own}} if parts else place["arg"])
        value = with_subscripts(
            binder, before, [*parts, *place["indirection"]], binder.bind(values[0]), ".".join(names_of(own))
        )
        column = queries.builder.column(value.type)
        return plan.Query(plan.Project(_NO_TABLE, (plan.Item(column, value),)), ("",), (column,))


class EmbeddedCall(EmbeddedStatement):
    """CALL. Its plan computes the arguments."""

    def call(self, frame: Frame) -> tuple[Invocation, Sequence[object]]:
        """Runs the procedure; returns it, and the values of its outputs."""
        result, planned = self._run(frame, self._plan(frame))
        return planned.invocation, frame.sql.call_procedure(planned.invocation.function, result.fetchall()[0])

    def run(self, frame: Frame) -> tuple[Result, Type]:
        invocation, outputs = self.call(frame)
        row = invocation.signature.result
        return Result(tag="CALL") if row.composite is None else Result(
            row.composite.names, row.composite.types, [tuple(outputs)], None, "CALL", 1
        ), row

    def _bind(self, frame: Frame, queries: BaseQueryBinder, planned: Plan) -> None:
        planned.invocation, query = bind_procedure(
            ExpressionBinder(queries, Scope(), c.SELECT), self.statement.node["CallStmt"]["funccall"]
        )
        self._keep(frame, queries, planned, query)
        planned.dependencies = None  # moved() knows nothing of the invocation


def embedded(text: str, namespace: Namespace, most_rows: _MostRows | None = None) -> EmbeddedStatement:
    """Compiles a statement of any kind. May raise SyntaxFailure or FeatureNotSupported."""
    statement = Statement(text)
    if most_rows is not None and statement.kind == "SelectStmt":
        return selected(statement, namespace, most_rows)
    kind = EmbeddedCall if statement.word == "CALL" else EmbeddedStatement
    return kind(text, namespace, most_rows)


def selected(statement: Statement, namespace: Namespace, most_rows: _MostRows | None = None) -> EmbeddedStatement:
    """Compiles a query whose rows are all computed at once."""
    has_tables = "fromClause" in statement.node["SelectStmt"]
    return (EmbeddedStatement if has_tables else EmbeddedSelect)(statement, namespace, most_rows)


def unplaced(error: QueryError) -> None:
    """Removes the position of an error in a body: it is none in the statement that the user has sent."""
    error.position, error.is_placed = None, True
