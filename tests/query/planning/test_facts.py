"""The facts of small plans, and the compiled walks that go by them or by the same fields."""

from __future__ import annotations

import pytest

from phantomdb.query.planning.optimizer.walks import transform_where
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import (
    AGGREGATE,
    JOINS,
    NULL,
    PARAMETER,
    ROWS,
    SCANS,
    SUBQUERY,
    WINDOW,
    facts,
    traits_of,
)
from phantomdb.query.plans.rewrite import outermost, parts_among, references
from phantomdb.query.values import BIGINT, BOOL, INT

A, B, OUTER, RESULT = (plan.Column(INT, number) for number in range(1, 5))
SCAN = plan.Scan(1, (plan.ScanColumn(A, 1), plan.ScanColumn(B, 2)))
CORRELATED = plan.Filter(SCAN, plan.Call(BOOL, "=", (A, OUTER)))
EXISTS = plan.Subquery(BOOL, plan.SubqueryKind.EXISTS, CORRELATED, (B,))
COUNT = plan.AggregateCall(BIGINT, "count", (A,))
NOTHING = plan.Literal(INT, None)


@pytest.mark.parametrize(
    ("part", "columns", "created", "traits"),
    [
        (A, {1}, set(), 0),
        (NOTHING, set(), set(), NULL),
        (plan.Call(INT, "+", (plan.Parameter(INT, 0), NOTHING)), set(), set(), PARAMETER | NULL),
        (plan.WindowCall(BIGINT, COUNT, (B,)), {1, 2}, set(), AGGREGATE | WINDOW),
        (CORRELATED, {3}, {1, 2}, SCANS),
        (EXISTS, {3}, set(), SCANS | SUBQUERY | ROWS | JOINS),
        (plan.Project(SCAN, (plan.Item(OUTER, OUTER),)), {3}, {1, 2, 3}, SCANS),
        (plan.Aggregate(SCAN, (), (), ((),), ((RESULT, (0,)),)), set(), {1, 2, 4}, SCANS),
    ],
)
def test_a_part_reads_what_its_inputs_do_not_create(part, columns, created, traits):
    found = facts(part)
    assert (found.columns, found.created, found.traits) == (columns, created, traits)
    assert facts(part) is found


def test_a_long_chain_has_facts_and_a_deep_tree_is_refused():
    chain, nested = A, A
    for _ in range(100_000):  # since Python 3.14 only the size of the stack limits C code
        chain, nested = plan.Call(INT, "+", (chain, B)), plan.Call(INT, "+", (B, nested))
    assert facts(chain).columns == {1, 2}
    with pytest.raises(RecursionError):
        facts(nested)


def test_only_parts_have_facts_but_anything_has_traits():
    with pytest.raises(TypeError):
        facts(plan.SortKey(A))
    assert traits_of(((plan.SortKey(COUNT), None), NOTHING)) == AGGREGATE | NULL


def test_walks_find_parts_by_their_class():
    tree = plan.Filter(plan.Values((OUTER,), ()), EXISTS)
    assert parts_among(tree, {plan.Filter}) == [tree, CORRELATED]
    assert outermost(tree, plan.Expression) == [EXISTS]
    assert references(CORRELATED) == {1, 3}
    assert references(plan.Distinct(SCAN, (A, B), (B,))) == {2}


def test_a_pass_for_a_trait_skips_the_parts_without_it():
    tree, seen = plan.Limit(CORRELATED, NOTHING), []
    assert transform_where(NULL, tree, lambda part: seen.append(part) or part) is tree
    assert seen == [NOTHING, tree]
