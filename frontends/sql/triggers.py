"""CREATE TRIGGER. The most common function changes the row that it is given, BEFORE INSERT OR UPDATE ... FOR EACH ROW:

    CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
        NEW.updated_at = now();                              -- also in IF
        RETURN NEW;
    END $$

Such a function becomes a list of steps, each an expression over the new and the old row. They are stored with the
table, and every write of a row runs them at little cost. Any other function runs as a block for each row (routines.py).
Both kinds apply to SQL, documents and GraphQL.
"""
from __future__ import annotations

from functools import partial
from typing import NamedTuple

from phantomdb.core._ext.dataclass import replace
from phantomdb.core.catalog import triggers
from phantomdb.core.catalog.objects import OLD, OPERATION, Function, StoredExpression, Table, Trigger, TriggerStep
from phantomdb.core.query import plan
from phantomdb.core.query.errors import FeatureNotSupported, QueryError, SyntaxFailure, UndefinedFunction
from phantomdb.core.query.planning.rewrite import walk
from phantomdb.core.values import TEXT
from phantomdb.frontends.sql.binders import BaseQueryBinder
from phantomdb.frontends.sql.blocks import Piece, Reader
from phantomdb.frontends.sql.clauses import Clause
from phantomdb.frontends.sql.definitions_nodes import QualifiedName, column_of, only
from phantomdb.frontends.sql.definitions_steps import Work
from phantomdb.frontends.sql.expressions import ExpressionBinder
from phantomdb.frontends.sql.function_blocks import read_raise
from phantomdb.frontends.sql.functions import functions_named
from phantomdb.frontends.sql.parse import Node, Statement, names_of
from phantomdb.frontends.sql.scope import Relation, Scope

TRIGGER = Clause("functions of triggers", subqueries=False)
_INSERT, _DELETE, _UPDATE, _TRUNCATE, _BEFORE = 4, 8, 16, 32, 2
_END = -1                                # the step after RETURN: the end
_WHAT = "the function of a trigger must be BEGIN NEW.column = value; ... RETURN NEW; END, with or without IF"


class _Step(NamedTuple):
    """Like TriggerStep, in text."""

    column: str | None
    value: str
    otherwise: int = 0


def read_function(text: str) -> list[_Step]:
    """The steps of a function's text. FeatureNotSupported: it does something else. SyntaxFailure."""
    reader, steps = Reader(text), list[_Step]()
    if not reader.take("begin"):
        raise FeatureNotSupported(_WHAT)
    if not _read(reader, steps):
        raise FeatureNotSupported("a function of a trigger that may end without RETURN")
    reader.expect("end")
    return [step._replace(otherwise=len(steps)) if step.otherwise == _END else step for step in steps]


def _read(reader: Reader, steps: list[_Step]) -> bool:
    """Reads statements up to ELSE or END. Returns whether they always reach a RETURN or RAISE."""
    returns = False
    while reader.word not in ("else", "elsif", "end"):
        if reader.take("return", "new", ";"):
            steps.append(_Step(None, "false", _END))
            returns = True
        elif reader.take("new", "."):
            column = reader.name()
            if not reader.take(":", "=") and not reader.take(":="):
                reader.expect("=")
            steps.append(_Step(column, reader.sql().text()))
        elif reader.take("if"):
            returns = _read_if(reader, steps) or returns
        elif reader.take("raise"):
            steps.append(_Step(None, f"{read_raise(reader).call(Piece.text)} IS NULL", len(steps) + 1))
            returns = True
        elif not reader.take("null", ";"):
            raise FeatureNotSupported(_WHAT)
    return returns


def _read_if(reader: Reader, steps: list[_Step]) -> bool:
    ends, returns = list[int](), True                        # steps that jump to END IF
    while True:
        condition = reader.until("then").text()
        reader.expect("then")
        test = len(steps)
        steps.append(_Step(None, condition))
        returns = _read(reader, steps) and returns
        ends.append(len(steps))
        steps.append(_Step(None, "false"))
        steps[test] = _Step(None, condition, len(steps))
        if not reader.take("elsif"):
            break
    returns = reader.take("else") and _read(reader, steps) and returns
    reader.expect("end", "if", ";")
    for index in ends:
        steps[index] = _Step(None, "false", len(steps))
    return returns


# -------------------------------------------------------------------- over a table

def steps_of(queries: BaseQueryBinder, table: Table, function: Function) -> tuple[TriggerStep, ...]:
    """UndefinedColumn, DatatypeMismatch and all that binding raises."""
    steps = list[TriggerStep]()
    for step in read_function(function.text):
        value, column = _bound(queries, table, step.value), None
        if step.column is None:
            value = queries.builder.condition(value, "IF")
        else:
            of = column_of(table, step.column)
            value, column = queries.builder.assign(value, of.type, of.name), of.id
        steps.append(TriggerStep(column, StoredExpression(step.value, value), step.otherwise))
    return tuple(steps)


def _scope(table: Table) -> Scope:
    """The names that a trigger may use."""
    new, old = ([(column.name, plan.Column(column.type, first + column.id, column.name)) for column in table.columns]
                for first in (0, OLD))
    return Scope([Relation("new", list(new)), Relation("old", list(old)),
                  Relation("", [("tg_op", plan.Column(TEXT, OPERATION, "tg_op"))])])


def _bound(queries: BaseQueryBinder, table: Table, text: str) -> plan.Expression:
    node = Statement(f"SELECT ({text})").node["SelectStmt"]["targetList"][0]["ResTarget"]["val"]
    try:
        return _checked(ExpressionBinder(queries, _scope(table), TRIGGER).bind(node))
    except QueryError as error:
        error.position = None                                # it points into the function
        raise


def _checked(bound: plan.Expression) -> plan.Expression:
    if any(isinstance(item, plan.Subquery) for item in walk(bound)):
        raise FeatureNotSupported(f"cannot use subquery in {TRIGGER.name}")
    return bound


def with_function(queries: BaseQueryBinder, table: Table, function: Function, trigger: Trigger) -> Trigger:
    """The trigger, updated to the current definition of its function."""
    steps = tuple[TriggerStep, ...]()
    is_block = trigger.is_after or trigger.on_delete or trigger.for_statement or bool(trigger.columns)
    if not is_block:
        try:
            steps = steps_of(queries, table, function)
        except (FeatureNotSupported, SyntaxFailure):
            is_block = True
    return replace(trigger, steps=steps, is_block=is_block)


def bind_create_trigger(work: Work, node: Node) -> None:
    """CreateTrigStmt."""
    only(work, node, "replace", "trigname", "relation", "funcname", "row", "timing", "events", "whenClause", "columns",
         "args")
    name = QualifiedName.of(node["relation"])
    table = work.names.table(name.name, name.schema, name.position)
    events = node.get("events", 0)
    timing, for_statement = node.get("timing", 0), not node.get("row")
    if timing not in (0, _BEFORE) or events & _TRUNCATE or (timing == _BEFORE and for_statement) or table.is_flexible:
        raise FeatureNotSupported("triggers are BEFORE or AFTER INSERT, UPDATE or DELETE ON a table; those BEFORE are "
                                  "FOR EACH ROW", position=name.position)
    functions = [item for item in functions_named(work.names, names_of(node["funcname"])) if item.is_trigger]
    if not functions:
        raise UndefinedFunction(f"function {'.'.join(names_of(node['funcname']))}() does not exist")
    condition = None
    if "whenClause" in node:
        bound = _checked(ExpressionBinder(work.queries, _scope(table), TRIGGER).bind(node["whenClause"]))
        condition = StoredExpression("", work.queries.builder.condition(bound, "WHEN"))
    trigger = with_function(work.queries, table, functions[0], Trigger(
        node["trigname"], functions[0].id, bool(events & _INSERT), bool(events & _UPDATE), (), condition,
        on_delete=bool(events & _DELETE), is_after=timing == 0, for_statement=for_statement,
        columns=tuple([column_of(table, name).id for name in names_of(node.get("columns", []))]),
        arguments=tuple(names_of(node.get("args", [])))))
    work.add(lambda catalog: triggers.create_trigger(catalog, table.id, trigger, "replace" in node))


def drop_triggers(work: Work, paths: list[list[str]], if_exists: bool) -> None:
    """Each path ends with the table and the trigger."""
    for *schema, table, name in paths:
        relation = work.names.find(table, ".".join(schema)) if work.names.has_schema([*schema, table]) else None
        has_trigger = isinstance(relation, Table) and any(trigger.name == name for trigger in relation.triggers)
        if if_exists and not has_trigger:
            work.notice(f'trigger "{name}" for relation "{table}" does not exist, skipping')
            continue
        number = work.names.table(table, ".".join(schema)).id
        work.add(partial(triggers.drop_trigger, table=number, name=name))
