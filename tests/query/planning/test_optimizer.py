"""Each rule of the optimizer alone, on small plans, and the order of the rules."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from phantomdb.query.planning.barriers import barrier
from phantomdb.query.planning.optimizer import optimize
from phantomdb.query.planning.optimizer.fields import read_fields
from phantomdb.query.planning.optimizer.lists import make_lists
from phantomdb.query.planning.optimizer.nulls import fold_nulls
from phantomdb.query.planning.optimizer.pruning import prune_columns
from phantomdb.query.planning.optimizer.pushdown import push_filters, push_into
from phantomdb.query.planning.optimizer.subqueries import optimize_subqueries
from phantomdb.query.plans import plan
from phantomdb.query.plans.plan import (
    Filter,
    Item,
    Join,
    JoinKind,
    Limit,
    Project,
    Sort,
    SortKey,
    Subquery,
    SubqueryKind,
)
from phantomdb.query.values import BIGINT, BOOL, INT, JSON

A, B, C, X, Y, P, Q = (plan.Column(INT, number, name) for number, name in enumerate("abcxypq", 1))
DOCUMENT = plan.Column(JSON, 9, "document")
ONE, TWO, NULL = (plan.Literal(INT, value) for value in (1, 2, None))


def scan(*columns: plan.Column) -> plan.Scan:
    return plan.Scan(1, tuple(plan.ScanColumn(column, column.id) for column in columns))


def query(tree: plan.Node, *columns: plan.Column) -> plan.Query:
    return plan.Query(tree, tuple(column.name for column in columns), columns)


def condition(name: str, *arguments: plan.Expression) -> plan.Call:
    return plan.Call(BOOL, name, arguments)


def plus(*arguments: plan.Expression) -> plan.Call:
    return plan.Call(INT, "+", arguments)


def exists(tree: plan.Node, *outputs: plan.Column) -> Subquery:
    return Subquery(BOOL, SubqueryKind.EXISTS, tree, outputs)


LEFT, RIGHT = scan(A, B, C), scan(X, Y)
A_IS_1, A_IS_2, X_IS_1, A_IS_X = (condition("=", *sides) for sides in ((A, ONE), (A, TWO), (X, ONE), (A, X)))
A_IN_LIST = condition("in", A, ONE, TWO)


# -------------------------------------------------------------------- fold_nulls


@pytest.mark.parametrize(
    ("before", "after"),
    [
        (plus(A, NULL), NULL),
        (plus(plus(NULL, A), B), NULL),
        (plan.Cast(BIGINT, plus(A, NULL)), plan.Literal(BIGINT, None)),
        (plan.Call(INT, "coalesce", (plus(A, NULL), B)), plan.Call(INT, "coalesce", (NULL, B))),
        (plus(A, B), plus(A, B)),
    ],
)
def test_fold_nulls_replaces_only_strict_functions(before: plan.Expression, after: plan.Expression) -> None:
    assert fold_nulls(query(Project(LEFT, (Item(P, before),)), P)).plan == Project(LEFT, (Item(P, after),))


# -------------------------------------------------------------------- make_lists


def test_make_lists_replaces_an_or_of_equalities() -> None:
    either = condition("or", A_IS_1, condition("=", TWO, A))
    assert make_lists(query(Filter(LEFT, either))).plan == Filter(LEFT, A_IN_LIST)
    join = Join(JoinKind.LEFT, LEFT, RIGHT, either)
    assert make_lists(query(join)).plan == replace(join, condition=A_IN_LIST)


def test_make_lists_adds_the_equality_of_columns_that_all_branches_have() -> None:
    first, swapped = condition("and", A_IS_X, A_IS_1), condition("and", X_IS_1, condition("=", X, A))
    join = Join(JoinKind.INNER, LEFT, RIGHT, either := condition("or", first, swapped))
    assert make_lists(query(join)).plan == replace(join, condition=condition("and", A_IS_X, either))
    lacking = query(replace(join, condition=condition("or", first, swapped, condition("=", B, Y))))
    assert make_lists(lacking) is lacking


def test_make_lists_keeps_an_or_that_says_more() -> None:
    either = condition("or", condition("and", A_IS_1, condition("<", B, C)), A_IS_2)
    assert make_lists(query(Filter(LEFT, either))).plan == Filter(LEFT, condition("and", A_IN_LIST, either))


@pytest.mark.parametrize("other", [condition("=", B, TWO), condition("=", A, B), condition("<", A, TWO)])
def test_make_lists_needs_fixed_values_of_one_column(other: plan.Expression) -> None:
    before = query(Filter(LEFT, condition("or", A_IS_1, other)))
    assert make_lists(before) is before


# -------------------------------------------------------------------- push_filters


def test_push_filters_divides_a_condition_among_a_join_and_its_inputs() -> None:
    before = Filter(Join(JoinKind.CROSS, LEFT, RIGHT), condition("and", A_IS_1, A_IS_X, X_IS_1))
    assert push_filters(query(before)).plan == Join(JoinKind.INNER, Filter(LEFT, A_IS_1), Filter(RIGHT, X_IS_1), A_IS_X)


def test_push_filters_keeps_the_rows_of_an_outer_join() -> None:
    both, missing = condition("and", A_IS_1, X_IS_1), condition("is null", X)
    where = Filter(Join(JoinKind.LEFT, LEFT, RIGHT, A_IS_X), condition("and", A_IS_1, missing))
    assert push_filters(query(where)).plan == Filter(Join(JoinKind.LEFT, Filter(LEFT, A_IS_1), RIGHT, A_IS_X), missing)
    on = push_filters(query(Join(JoinKind.LEFT, LEFT, RIGHT, both))).plan
    assert on == Join(JoinKind.LEFT, LEFT, Filter(RIGHT, X_IS_1), A_IS_1)
    full = Filter(Join(JoinKind.FULL, LEFT, RIGHT, both), missing)
    assert push_filters(query(full)).plan == full


@pytest.mark.parametrize(
    ("where", "is_inner"),
    [
        (X_IS_1, True),
        (condition("=", plus(X, A), ONE), True),
        (condition("is not null", X), True),
        (condition("in", X, ONE, TWO), True),
        (condition("or", X_IS_1, condition("=", Y, A)), True),
        (condition("or", X_IS_1, A_IS_1), False),
        (condition("in", A, X, ONE), False),
        (condition("not", condition("is not null", X)), False),
        (condition("not", condition("and", X_IS_1, A_IS_1)), False),
        (condition("is distinct from", X, ONE), False),
        (condition("=", plan.Call(INT, "coalesce", (X, ONE)), ONE), False),
    ],
)
def test_push_filters_makes_a_join_inner_if_no_row_without_a_partner_passes(where: plan.Call, is_inner: bool) -> None:
    for join in (Join(JoinKind.LEFT, LEFT, RIGHT, A_IS_X), Join(JoinKind.RIGHT, RIGHT, LEFT, A_IS_X)):
        pushed = push_filters(query(Filter(join, where))).plan
        assert (isinstance(pushed, Join) and pushed.kind is JoinKind.INNER) == is_inner


def test_push_filters_passes_a_renamed_column_but_no_computed_one() -> None:
    items, keys, of_computed = (Item(P, A), Item(Q, plus(A, B))), (SortKey(P),), condition("=", Q, ONE)
    before = Filter(Sort(Project(LEFT, items), keys), condition("and", condition("=", P, ONE), of_computed))
    assert push_filters(query(before)).plan == Sort(Filter(Project(Filter(LEFT, A_IS_1), items), of_computed), keys)


def test_push_filters_stops_at_a_limit_and_lets_only_harmless_conditions_pass_a_barrier() -> None:
    limited, may_fail = Filter(Limit(LEFT, ONE), A_IS_1), condition("=", plus(A, B), ONE)
    assert push_filters(query(limited)).plan == limited
    before = Filter(barrier(LEFT), condition("and", may_fail, A_IS_1))
    assert push_filters(query(before)).plan == Filter(barrier(Filter(LEFT, A_IS_1)), may_fail)


@pytest.mark.parametrize(
    "around",
    [
        lambda tree: plan.Aggregate(tree, (Item(P, A),), ()),
        lambda tree: plan.With((plan.CommonTable(1, tree, (A,), tree, (A,)),), tree),
        lambda tree: plan.SetOperation(plan.SetKind.UNION, True, tree, tree, (P,), (A,), (A,)),
    ],
    ids=["aggregate", "with", "union"],
)
def test_push_filters_works_below_what_stops_conditions(around: Any) -> None:
    before, after = Filter(Sort(LEFT, ()), A_IS_1), Sort(Filter(LEFT, A_IS_1), ())
    assert push_filters(query(around(before))).plan == around(after)


def test_push_into_leaves_alone_what_the_conditions_do_not_reach() -> None:
    join = Join(JoinKind.CROSS, LEFT, Filter(Sort(RIGHT, ()), X_IS_1))
    assert push_into(join, [A_IS_1]) == replace(join, left=Filter(LEFT, A_IS_1))


# -------------------------------------------------------------------- prune_columns


def test_prune_columns_keeps_what_results_conditions_and_orders_read() -> None:
    before = Sort(Project(Filter(LEFT, A_IS_1), (Item(P, B), Item(Q, C), Item(X, ONE))), (SortKey(X),))
    after = Sort(Project(Filter(scan(A, B), A_IS_1), (Item(P, B), Item(X, ONE))), (SortKey(X),))
    assert prune_columns(query(before, P)).plan == after


def test_prune_columns_keeps_what_decides_the_rows() -> None:
    assert prune_columns(query(plan.Distinct(LEFT, (A, B)), A)).plan == plan.Distinct(scan(A, B), (A, B))
    assert prune_columns(query(plan.Distinct(LEFT, (A, B), (C,)), A)).plan == plan.Distinct(scan(A, C), (A,), (C,))
    grouped = plan.Aggregate(LEFT, (Item(P, A),), (Item(Q, plan.AggregateCall(INT, "max", (B,))),))
    assert prune_columns(query(grouped)).plan == plan.Aggregate(scan(A), (Item(P, A),), ())


def test_prune_columns_keeps_what_a_lateral_side_reads() -> None:
    before = Join(JoinKind.CROSS, LEFT, Filter(RIGHT, A_IS_X), is_lateral=True)
    assert prune_columns(query(before, B)).plan == replace(before, left=scan(A, B), right=Filter(scan(X), A_IS_X))


def test_prune_columns_narrows_union_all_but_no_operation_that_compares_rows() -> None:
    both = plan.SetOperation(plan.SetKind.UNION, True, scan(A, B), scan(X, Y), (P, Q), (A, B), (X, Y))
    narrow = plan.SetOperation(plan.SetKind.UNION, True, scan(B), scan(Y), (Q,), (B,), (Y,))
    assert prune_columns(query(both, Q)).plan == narrow
    for comparing in (replace(both, is_all=False), replace(both, kind=plan.SetKind.EXCEPT)):
        assert prune_columns(query(comparing, Q)).plan == comparing


def test_prune_columns_narrows_a_chain_of_common_tables() -> None:
    def chain(*columns: tuple[plan.Column, plan.Column, plan.Column]) -> plan.With:
        stored, passed, shown = zip(*columns, strict=True)
        tables = plan.CommonTable(1, scan(*stored), stored), plan.CommonTable(2, plan.CommonScan(1, passed), passed)
        return plan.With(tables, plan.CommonScan(2, shown))

    assert prune_columns(query(chain((A, X, P), (B, Y, Q)), Q)).plan == chain((B, Y, Q))


def test_prune_columns_drops_a_window_that_nobody_reads() -> None:
    call = plan.WindowCall(INT, plan.AggregateCall(INT, "max", (B,)))
    assert prune_columns(query(plan.Window(LEFT, (Item(P, call),)), A)).plan == scan(A)


# -------------------------------------------------------------------- optimize_subqueries


def test_optimize_subqueries_pushes_filters_and_reads_no_result_of_exists() -> None:
    before = Filter(LEFT, exists(Filter(Sort(RIGHT, ()), A_IS_X), X, Y))
    assert optimize_subqueries(query(before)).plan == Filter(LEFT, exists(Sort(Filter(scan(X), A_IS_X), ())))


def test_optimize_subqueries_reaches_nested_ones_and_keeps_their_results() -> None:
    def nested(innermost: plan.Node) -> plan.Query:
        value = Subquery(INT, SubqueryKind.SCALAR, innermost, (Y,))
        return query(Filter(LEFT, exists(Filter(scan(), condition("=", value, ONE)))))

    assert optimize_subqueries(nested(RIGHT)) == nested(scan(Y))


# -------------------------------------------------------------------- read_fields, and all together

AGE = plan.Field(INT, DOCUMENT, ("age",))


def test_read_fields_gives_the_scan_one_column_for_each_path() -> None:
    after: Any = read_fields(query(Project(scan(DOCUMENT), (Item(P, AGE), Item(Q, plus(AGE, ONE)))), P, Q)).plan
    _, added = after.input.columns
    assert added.source == plan.FieldSource(DOCUMENT.id, ("age",), INT)
    assert after.items == (Item(P, added.column), Item(Q, plus(added.column, ONE)))


def test_read_fields_leaves_a_document_that_is_used_as_a_whole() -> None:
    before = query(Project(plan.Distinct(scan(DOCUMENT), (DOCUMENT,)), (Item(P, AGE),)), P)
    assert read_fields(before) is before


def test_optimize_applies_each_rule_to_the_output_of_the_previous_one() -> None:
    either = condition("or", condition("=", AGE, ONE), condition("=", AGE, TWO))
    joined = Filter(Join(JoinKind.CROSS, scan(DOCUMENT, A), RIGHT), either)
    after: Any = optimize(query(Project(joined, (Item(P, plus(Y, NULL)),)), P)).plan
    (age,) = after.input.left.input.columns
    left = Filter(plan.Scan(1, (age,)), condition("in", age.column, ONE, TWO))
    assert after == Project(Join(JoinKind.CROSS, left, scan()), (Item(P, NULL),))
    assert age.source.path == ("age",)


def test_optimize_stops_before_a_given_rule() -> None:
    before = query(Filter(Sort(LEFT, ()), A_IS_1), A)
    assert optimize(before, before=prune_columns).plan == Sort(Filter(LEFT, A_IS_1), ())


@pytest.mark.parametrize("is_linked", [False, True])
def test_a_subquery_about_one_side_passes_only_a_cross_join(is_linked: bool) -> None:
    about_left = exists(Filter(scan(P), condition("=", P, A)))
    link = condition("=", A, X) if is_linked else None
    join = Join(JoinKind.INNER if is_linked else JoinKind.CROSS, scan(A), scan(X), link)
    pushed = push_filters(query(Filter(join, about_left), A)).plan
    assert pushed == (Filter(join, about_left) if is_linked else replace(join, left=Filter(scan(A), about_left)))
