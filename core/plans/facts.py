"""Facts about a part of a plan, computed once and kept with the part.

    facts(expression)     columns    the columns that it reads
                          traits     flags: NULL, SUBQUERY, VOLATILE, ...
    facts(node)           the same, and `created`: the columns that it creates

Planning needs the facts of the same conditions many times. Plans never change, so their facts stay true.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import Any, TypeGuard

from msgspec import Struct

from phantomdb.core.functions.properties import Operation
from phantomdb.core.functions.registry import PYTHON_PREFIX, Volatility
from phantomdb.core.plans import plan
from phantomdb.core.plans.evaluate import is_immutable_cast
from phantomdb.core.plans.rewrite import created_columns, outputs, reading_names, walk
from phantomdb.core.values import TEXT, Kind, Type

NULL = 1  # it has a constant that is NULL
SUBQUERY = 2
ROWS = 4  # a subquery that is not a single value: EXISTS, IN, ...
VOLATILE = 8  # its value changes with each call: random(), nextval()
CONTEXT = 16  # it depends on the time, a setting or the session's time zone
FIELD = 32  # a field of a document
PARAMETER = 64
ELSEWHERE = 128  # it reads rows other than current ones of tables: generated, of the catalog, of the past
RECORD = 256  # it is for the row executor: stored records, users' functions, the catalog
ROUTINE = 512  # it calls a function that a user has defined
WRITES = 1024  # ... which may change rows
OR = 2048
EFFECTS = 4096  # a call must be made even if its value is not needed: nextval(), or WRITES
SET_CALL = 1 << 16  # a set-returning function that has no ProjectSet yet
LOCKS = 1 << 17  # it locks rows
MODIFIES = 1 << 18  # it has a Modify
COMMON = 1 << 19  # it reads a query of WITH
BATCHES = 1 << 24  # it calls a Python function that wants many rows at a time
SCORES = 1 << 25  # it has `<@>`
SCANS = 1 << 26  # it reads a table
JOINS = 1 << 27  # it has a join, or a subquery that may become one

SHARED_SETS, SHARED_COLUMNS_MAX = 4096, 64
_NONE: frozenset[int] = frozenset()


class Facts(Struct, eq=False, gc=False):  # it holds only numbers, and a cached plan has dozens
    columns: frozenset[int]
    traits: int
    created: frozenset[int] = _NONE


NOTHING = Facts(_NONE, 0)
_OF_NULL = Facts(_NONE, NULL)
_OF_PARAMETER = Facts(_NONE, PARAMETER)
_keep: Callable[[plan.Part, Facts], None] = vars(plan.Part)["facts"].__set__  # plans are frozen


@lru_cache(maxsize=SHARED_SETS)
def _shared(columns: frozenset[int]) -> frozenset[int]:
    """Returns one object for equal sets. Each statement numbers its columns from 1, so cached plans have the same few
    sets by the thousand, and each full collection of garbage visits them all."""
    return columns


def facts(part: plan.Part) -> Facts:
    """The facts of `part`. Raises RecursionError if it is nested too deeply for Python; a long chain of operators is
    not."""
    try:
        result: Facts = part.facts
        return result
    except AttributeError:
        pass
    if part.__class__ is not plan.Call:
        result = _RULES.get(part.__class__, _of_parts)(part)
        if len(result.columns) + len(result.created) <= SHARED_COLUMNS_MAX:
            result.columns, result.created = _shared(result.columns), _shared(result.created)
        _keep(part, result)
        return result
    chain = [part]  # a chain a + b + c + ... nests in its first argument
    while chain[-1].arguments:
        first = chain[-1].arguments[0]
        if first.__class__ is not plan.Call or hasattr(first, "facts"):
            break
        chain.append(first)
    for call in reversed(chain):
        result = _of_call(call)
        _keep(call, result)
    return result


def traits_of(statement: plan.Statement) -> int:
    """The traits of all parts of a statement."""
    return _of_parts(statement).traits


def changes_rows(statement: plan.Statement) -> bool:
    """Whether the statement is a change, or has one in WITH."""
    return not isinstance(statement, plan.Query) or bool(facts(statement.plan).traits & MODIFIES)


def only_reads(query: plan.Query) -> bool:
    """Whether the query has neither a Lock nor a Modify."""
    return not facts(query.plan).traits & (LOCKS | MODIFIES)


def is_computed_once(expression: plan.Expression) -> TypeGuard[plan.Subquery]:
    """Whether it is a subquery whose rows a run keeps, so that even `(SELECT random())` has one value. One that may
    write is left out: it must not run before the rows around it have been read."""
    if not isinstance(expression, plan.Subquery):
        return False
    return not facts(expression.plan).columns and not facts(expression).traits & (WRITES | MODIFIES)


def has_guarded_subquery(tree: plan.Part) -> bool:
    """Whether CASE or coalesce() decides if a subquery runs."""
    return bool(facts(tree).traits & SUBQUERY) and any(
        (
            isinstance(part, plan.Case)
            or (isinstance(part, plan.Call) and part.operation in (Operation.COALESCE, Operation.CHOICE))
        )
        and facts(part).traits & SUBQUERY
        for part in walk(tree)
    )


def _of_literal(literal: plan.Literal) -> Facts:
    return _OF_NULL if literal.value is None else NOTHING


def _of_column(column: plan.Column) -> Facts:
    return Facts(frozenset((column.id,)), 0)


_MAY_HOLD_TEXTS = (Kind.TEXT, Kind.JSON)


def writes_in_zone(result: Type, arguments: Iterable[Type]) -> bool:
    """Whether the result of a function, such as concat(), may hold the text of an argument that is written in the
    session's time zone."""
    if not (result.is_text or result.is_json or result.composite is not None):
        return False
    return any(not type_.is_text and not is_immutable_cast(type_, TEXT) for type_ in arguments)


def _of_call(call: plan.Call) -> Facts:
    overload = call.overload
    volatility = overload.volatility
    traits = (
        0
        if volatility is Volatility.IMMUTABLE
        else CONTEXT
        if volatility is Volatility.STABLE
        else _of_routine(call)
        if call.operation is Operation.ROUTINE
        else CONTEXT | VOLATILE | (0 if overload.is_traceless else EFFECTS)
    )
    if call.type.kind in _MAY_HOLD_TEXTS and writes_in_zone(call.type, [item.type for item in call.arguments]):
        traits |= CONTEXT
    if call.name == "or":
        traits |= OR
    elif overload.operation is Operation.SCORE:
        traits |= SCORES
    elif overload.operation is Operation.DYNAMIC_QUERY:
        traits |= RECORD | ROUTINE
    elif overload.operation is Operation.DISTANCE:  # settings say how widely an index searches by it
        traits |= CONTEXT
    elif call.name.startswith(PYTHON_PREFIX):
        traits |= _of_python(call)
        if traits & BATCHES:  # else the row executor would have to make each call
            traits &= ~EFFECTS
    columns = _NONE
    for argument in call.arguments:
        if argument.__class__ is plan.Literal:
            if argument.value is None:
                traits |= NULL
            continue
        argument_facts = facts(argument)
        traits |= argument_facts.traits
        if argument_facts.columns is not columns:
            columns = columns | argument_facts.columns if columns else argument_facts.columns
    if traits & VOLATILE and overload.needs_rows_if_volatile:
        traits |= RECORD
    return Facts(columns, traits)


def _of_routine(call: Any) -> int:
    may_write = call.arguments[1].value
    return CONTEXT | RECORD | ROUTINE | (VOLATILE | WRITES | EFFECTS if may_write else 0)


def _of_python(call: plan.AnyCall) -> int:
    from phantomdb.core.python_functions.declarations import declaration_named

    declaration = declaration_named(call.name)
    assert declaration is not None
    return CONTEXT | ROUTINE | (BATCHES if declaration.is_for_any_thread else RECORD)


def _of_cast(cast: plan.Cast) -> Facts:
    argument_facts = facts(cast.argument)
    if is_immutable_cast(cast.argument.type, cast.type):
        return argument_facts
    return Facts(argument_facts.columns, argument_facts.traits | CONTEXT)


def _of_field(field: plan.Field) -> Facts:
    document_facts = facts(field.document)
    return Facts(document_facts.columns, document_facts.traits | FIELD)


def _of_subquery(subquery: plan.Subquery) -> Facts:
    plan_facts = facts(subquery.plan)
    columns, traits = plan_facts.columns, plan_facts.traits | SUBQUERY
    if subquery.kind is not plan.SubqueryKind.SCALAR:
        traits |= ROWS | JOINS
    for left in subquery.left:
        other = facts(left)
        columns, traits = columns | other.columns, traits | other.traits
    return Facts(columns, traits)


def _of_scan(scan: plan.Scan) -> Facts:
    created = frozenset([item.column.id for item in scan.columns])
    traits = SCANS
    for item in scan.columns:
        if item.source == plan.ROW_RECORD:
            traits |= RECORD
    if scan.as_of is None:
        return Facts(_NONE, traits, created)
    return Facts(facts(scan.as_of).columns, traits | ELSEWHERE, created)


def _of_virtual_table(table: plan.VirtualTable) -> Facts:
    return Facts(_NONE, ELSEWHERE | RECORD, frozenset([item.column.id for item in table.columns]))


def _of_filter(node: plan.Filter) -> Facts:
    below, condition_facts = facts(node.input), facts(node.condition)
    return Facts(
        (condition_facts.columns | below.columns) - below.created, condition_facts.traits | below.traits, below.created
    )


def _of_project(node: plan.Project) -> Facts:
    below = facts(node.input)
    traits = below.traits
    columns = set(below.columns)
    for item in node.items:
        if item.expression.__class__ is plan.Column:  # most are, and need no facts of their own
            columns.add(item.expression.id)
            continue
        item_facts = facts(item.expression)
        traits |= item_facts.traits
        columns |= item_facts.columns
    return Facts(
        frozenset(columns - below.created), traits, below.created.union([item.column.id for item in node.items])
    )


def _of_aggregate(node: plan.Aggregate) -> Facts:
    below = _above(node.input, [item.expression for item in (*node.keys, *node.aggregates)])
    created = below.created.union([column.id for column in outputs(node)])
    return Facts(below.columns - created, below.traits, created)


def _of_sort(node: plan.Sort) -> Facts:
    return _above(node.input, [key.expression for key in node.keys])


def _of_limit(node: plan.Limit) -> Facts:
    bounds = [part for part in (node.count, node.offset) if part is not None]
    limited = _above(node.input, bounds)
    if any(facts(part).columns for part in bounds):  # the vector executor takes no bound from an outer row
        limited.traits |= RECORD
    return limited


def _of_common_scan(scan: plan.CommonScan) -> Facts:
    traits = COMMON | (LOCKS if scan.is_locking else 0)
    return Facts(frozenset(scan.outer), traits, frozenset([column.id for column in scan.columns]))


def _of_modify(node: plan.Modify) -> Facts:
    traits = _of_parts(node.change).traits | MODIFIES | RECORD | VOLATILE
    return Facts(_NONE, traits, frozenset([column.id for column in created_columns(node)]))


def _above(source: plan.Node, expressions: list[plan.Expression]) -> Facts:
    """Returns the facts of a node that creates no columns, from its input and its expressions."""
    below = facts(source)
    columns, traits = below.columns, below.traits
    for expression in expressions:
        expression_facts = facts(expression)
        columns, traits = columns | expression_facts.columns, traits | expression_facts.traits
    return Facts(columns - below.created, traits, below.created)


def _of_join(node: plan.Join) -> Facts:
    left, right = facts(node.left), facts(node.right)
    on = NOTHING if node.condition is None else facts(node.condition)
    created = left.created | right.created
    traits = left.traits | right.traits | on.traits | JOINS
    return Facts((left.columns | right.columns | on.columns) - created, traits, created)


def _of_parts(part: Any) -> Facts:
    """The facts of any other part: what its parts read, except columns that it or its inputs create."""
    columns: set[int] = set()
    created: set[int] = set()
    traits = _TRAITS.get(part.__class__, 0)
    if getattr(part, "name", "") in ("routine rows", "call aggregate"):
        traits |= _of_routine(part)
    elif getattr(part, "name", "") in ("transition rows", "ts_stat"):  # only the session's thread can read their rows
        traits |= CONTEXT | RECORD | ROUTINE
    if plan.calls_python(part):
        traits |= _of_python(part)
    elif part.__class__ is plan.AggregateCall and writes_in_zone(part.type, [item.type for item in part.arguments]):
        traits |= CONTEXT
    waiting = [getattr(part, name) for name in reading_names(part.__class__)]
    while waiting:
        item = waiting.pop()
        if item.__class__ is tuple:
            waiting += item
        elif isinstance(item, plan.Part):
            item_facts = facts(item)
            columns |= item_facts.columns
            created |= item_facts.created
            traits |= item_facts.traits
        else:
            waiting += [getattr(item, name) for name in reading_names(item.__class__)]
    if isinstance(part, plan.Node):
        created.update(column.id for column in created_columns(part))
        return Facts(frozenset(columns - created), traits, frozenset(created))
    return Facts(frozenset(columns), traits)


_TRAITS = {
    plan.FrameScan: ELSEWHERE,
    plan.GivenRows: ELSEWHERE | PARAMETER,
    plan.TableFunction: ELSEWHERE,
    plan.SetCall: SET_CALL,
    plan.Lock: LOCKS | RECORD,
}
_RULES: dict[type, Callable[[Any], Facts]] = {
    plan.Literal: _of_literal,
    plan.Column: _of_column,
    plan.Cast: _of_cast,
    plan.Field: _of_field,
    plan.Parameter: lambda _: _OF_PARAMETER,
    plan.Subquery: _of_subquery,
    plan.Scan: _of_scan,
    plan.VirtualTable: _of_virtual_table,
    plan.Filter: _of_filter,
    plan.Project: _of_project,
    plan.Join: _of_join,
    plan.Aggregate: _of_aggregate,
    plan.Sort: _of_sort,
    plan.Limit: _of_limit,
    plan.CommonScan: _of_common_scan,
    plan.Modify: _of_modify,
}
