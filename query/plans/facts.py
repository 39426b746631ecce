"""Facts about a part of a plan, computed once and kept with the part.

    facts(expression)     columns    the columns that it reads
                          traits     flags: NULL, SUBQUERY, VOLATILE, ...
    facts(node)           the same, and `created`: the columns that it creates

Planning needs the facts of the same conditions many times. Plans never change, so their facts stay true.

A part has the facts of all its parts, which compiled code gathers (query/_ext/plans/gathering.pyx). The rules here say
what each class adds to them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, TypeGuard

from msgspec import Struct

from phantomdb.query._ext.plans import Gatherer
from phantomdb.query.functions.properties import COMPARISONS, EQUATING, Operation
from phantomdb.query.functions.registry import PYTHON_PREFIX, Volatility
from phantomdb.query.plans import plan
from phantomdb.query.plans.fields import creating_names, reading_names
from phantomdb.query.plans.rewrite import outputs, walk
from phantomdb.query.values import ANY, TEXT, Kind, Type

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
AGGREGATE = 1 << 13  # it calls an aggregate or grouping(), perhaps in a subquery or with OVER
WINDOW = 1 << 14  # it has a call with OVER
SET_CALL = 1 << 16  # a set-returning function that has no ProjectSet yet
LOCKS = 1 << 17  # it locks rows
MODIFIES = 1 << 18  # it has a Modify
COMMON = 1 << 19  # it reads a query of WITH
BATCHES = 1 << 24  # it calls a Python function that wants many rows at a time
SCORES = 1 << 25  # it has `<@>`
SCANS = 1 << 26  # it reads a table
JOINS = 1 << 27  # it has a join, or a subquery that may become one
DYNAMIC = 1 << 23  # it compares values of the type `any`

_ORDERING = COMPARISONS - EQUATING
_COMPARING = COMPARISONS | EQUATING | {Operation.NULL_IF, Operation.FIRST_EQUAL, Operation.EXTREME}
DATETIME_KINDS = frozenset({Kind.DATE, Kind.TIME, Kind.TIMESTAMP, Kind.TIMESTAMPTZ})


def is_dynamic_comparison(part: plan.Call | plan.Subquery) -> bool:
    """Whether it compares values whose types only the rows tell: see dynamic_comparisons.py. A field that is read as
    jsonb may hold any value, too."""
    if isinstance(part, plan.Subquery):
        return part.operator in COMPARISONS and any(value.type.kind is Kind.ANY for value in part.left)
    kind = part.arguments[0].type.kind if part.arguments else None
    if kind is Kind.JSON and part.operation in _ORDERING:
        return any(map(is_of_collection, part.arguments))
    if kind is Kind.ARRAY and part.operation in _ORDERING:
        return part.arguments[0].type.element == ANY
    return kind is Kind.ANY and (part.operation in _COMPARING or bool(part.overload.any_of or part.overload.all_of))


def is_of_collection(value: plan.Expression) -> bool:
    """Whether the value is a field or a whole document of a collection, or a part of one that `->` or `#>` gives."""
    while isinstance(value, plan.Call) and value.operation in (Operation.FIELD, Operation.PATH):
        value = value.arguments[0]
        value = value.argument if isinstance(value, plan.Cast) else value
    return isinstance(value, plan.Field) or (isinstance(value, plan.Call) and value.operation is Operation.DOCUMENT)


def is_immutable_cast(source: Type, target: Type) -> bool:
    """Whether a cast always gives the same result. It does not if it depends on the time zone, or reads a text that may
    be "now"."""
    source, target = source.innermost, target.innermost
    if not (source.is_primitive and target.is_primitive) and source != target:
        found = target.data_type.find_cast(source)
        if found is not None and not found.is_immutable:
            return False
    kinds = [source.kind, target.kind]
    if kinds[0] is Kind.TEXT and kinds[1] in DATETIME_KINDS:
        return False
    return kinds[0] is kinds[1] or Kind.TIMESTAMPTZ not in kinds


class Facts(Struct, eq=False, gc=False):  # it holds only numbers, and a cached plan has dozens
    columns: frozenset[int]
    traits: int
    created: frozenset[int]


def changes_rows(statement: plan.Statement) -> bool:
    """Whether the statement is a change, or has one in WITH."""
    return not isinstance(statement, plan.Query) or bool(facts(statement.plan).traits & MODIFIES)


def only_reads(query: plan.Query) -> bool:
    """Whether the query has neither a Lock nor a Modify."""
    return not facts(query.plan).traits & (LOCKS | MODIFIES)


def runs_text(tree: plan.Part) -> bool:
    """Whether a function in it runs a query that is given as a text, whose traits no plan shows."""
    return any(
        isinstance(part, plan.TableFunction) and part.operation is Operation.DYNAMIC_QUERY for part in walk(tree)
    )


def is_computed_once(expression: plan.Expression) -> TypeGuard[plan.Subquery]:
    """Whether it is a subquery whose rows a run keeps, so that even `(SELECT random())` has one value. One that may
    write is left out: it must not run before the rows around it have been read."""
    if not isinstance(expression, plan.Subquery):
        return False
    return not facts(expression.plan).columns and not facts(expression).traits & (WRITES | MODIFIES)


def shares_row(subquery: plan.Subquery) -> bool:
    """Whether it is one column of a volatile `(a, b) = (SELECT ...)`, which must run once for all its columns. Each of
    these scalar subqueries has all the outputs, with its own first."""
    return subquery.kind is plan.SubqueryKind.SCALAR and len(subquery.outputs) > 1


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


_MAY_HOLD_TEXTS = (Kind.TEXT, Kind.JSON)


def writes_in_zone(result: Type, arguments: Iterable[Type]) -> bool:
    """Whether the result of a function, such as concat(), may hold the text of an argument that is written in the
    session's time zone."""
    if not (result.is_text or result.is_json or result.composite is not None):
        return False
    return any(not type_.is_text and not is_immutable_cast(type_, TEXT) for type_ in arguments)


def may_warn(call: plan.Call) -> bool:
    """Whether an immutable call may need its session for a warning: to_date() without a year."""
    if call.operation is not Operation.PARSE_DATE:
        return False
    template = call.arguments[1]
    return not (isinstance(template, plan.Literal) and "Y" in str(template.value).upper())


def _of_call(call: plan.Call, found: Facts) -> None:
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
    if may_warn(call):
        traits |= CONTEXT
    if call.name == "or":
        traits |= OR
    elif call.name == "grouping":
        traits |= AGGREGATE
    elif is_dynamic_comparison(call):
        traits |= DYNAMIC
    elif overload.operation in _OF_OPERATION:
        traits |= _OF_OPERATION[overload.operation]
    elif call.name.startswith(PYTHON_PREFIX):
        traits |= _of_python(call)
        if traits & BATCHES:  # else the row executor would have to make each call
            traits &= ~EFFECTS
    found.traits |= traits
    if found.traits & VOLATILE and overload.needs_rows_if_volatile:
        found.traits |= RECORD


def _of_other_call(call: plan.AggregateCall | plan.SetCall | plan.TableFunction, found: Facts) -> None:
    operation = call.operation
    if operation is Operation.ROUTINE:
        found.traits |= _of_routine(call)
    elif operation in (Operation.TRANSITION_ROWS, Operation.DYNAMIC_QUERY):  # only the session's thread can read them
        found.traits |= CONTEXT | RECORD | ROUTINE
    if call.name.startswith(PYTHON_PREFIX):
        found.traits |= _of_python(call)
    elif call.__class__ is plan.AggregateCall and writes_in_zone(call.type, [item.type for item in call.arguments]):
        found.traits |= CONTEXT


def _of_routine(call: Any) -> int:
    may_write = call.arguments[1].value
    return CONTEXT | RECORD | ROUTINE | (VOLATILE | WRITES | EFFECTS if may_write else 0)


def _of_python(call: plan.AnyCall) -> int:
    from phantomdb.query.functions.python_declarations import declaration_named

    declaration = declaration_named(call.name)
    assert declaration is not None
    return CONTEXT | ROUTINE | (BATCHES if declaration.is_for_any_thread else RECORD)


def _of_cast(conversion: plan.Cast, found: Facts) -> None:
    if not is_immutable_cast(conversion.argument.type, conversion.type):
        found.traits |= CONTEXT


def _of_subquery(subquery: plan.Subquery, found: Facts) -> None:
    if subquery.kind is not plan.SubqueryKind.SCALAR:
        found.traits |= ROWS | JOINS | (DYNAMIC if is_dynamic_comparison(subquery) else 0)
    elif shares_row(subquery):
        found.traits |= RECORD


def _of_scan(scan: plan.Scan, found: Facts) -> None:
    found.traits = SCANS if scan.as_of is None else SCANS | ELSEWHERE  # not those of the timestamp
    for item in scan.columns:
        if item.source == plan.ROW_RECORD:
            found.traits |= RECORD


def _of_limit(node: plan.Limit, found: Facts) -> None:
    for bound in (node.count, node.offset):
        if bound is not None and facts(bound).columns:  # the vector executor takes no bound from an outer row
            found.traits |= RECORD


def _of_common_scan(scan: plan.CommonScan, found: Facts) -> None:
    found.columns = frozenset(scan.outer)
    if scan.is_locking:
        found.traits |= LOCKS


def _of_modify(node: plan.Modify, found: Facts) -> None:
    found.columns, found.created = frozenset(), frozenset([column.id for column in outputs(node)])


_OF_OPERATION = {
    Operation.SCORE: SCORES,
    Operation.DYNAMIC_QUERY: RECORD | ROUTINE,
    Operation.DISTANCE: CONTEXT,  # settings say how widely an index searches by it
}
_TRAITS: dict[type, int] = {
    plan.Parameter: PARAMETER,
    plan.Field: FIELD,
    plan.AggregateCall: AGGREGATE,
    plan.WindowCall: WINDOW,
    plan.SetCall: SET_CALL,
    plan.Subquery: SUBQUERY,
    plan.VirtualTable: ELSEWHERE | RECORD,
    plan.FrameScan: ELSEWHERE,
    plan.GivenRows: ELSEWHERE | PARAMETER,
    plan.TableFunction: ELSEWHERE,
    plan.Join: JOINS,
    plan.CommonScan: COMMON,
    plan.Lock: LOCKS | RECORD,
    plan.Modify: MODIFIES | RECORD | VOLATILE,
}
_AMENDMENTS: dict[type, Callable[[Any, Facts], None]] = {
    plan.Call: _of_call,
    plan.AggregateCall: _of_other_call,
    plan.SetCall: _of_other_call,
    plan.TableFunction: _of_other_call,
    plan.Cast: _of_cast,
    plan.Subquery: _of_subquery,
    plan.Scan: _of_scan,
    plan.Limit: _of_limit,
    plan.CommonScan: _of_common_scan,
    plan.Modify: _of_modify,
}


class Rule(NamedTuple):
    """How the facts of a class come about. A node does not count as reading the columns that its inputs create."""

    reading: tuple[str, ...]  # the fields whose facts it has
    creating: tuple[str, ...]  # those with the columns that it creates
    traits: int  # that it always has
    amend: Callable[[Any, Facts], None] | None  # adds what depends on the part itself


def _rule_of(cls: type) -> Rule:
    reading = ("plan", "left") if cls is plan.Subquery else reading_names(cls)  # its outputs are columns of its plan
    return Rule(reading, creating_names(cls), _TRAITS.get(cls, 0), _AMENDMENTS.get(cls))


_gatherer = Gatherer(_rule_of, Facts, NULL)
facts, traits_of = _gatherer.facts, _gatherer.traits_of
