"""The kernels over many values give the results of their plain definitions."""

from __future__ import annotations

from decimal import Decimal
from functools import partial
from operator import gt, lt
from random import Random

import pytest

from phantomdb.query._ext import rows as collections
from phantomdb.query._ext.values import NumericExtreme
from phantomdb.query.functions.long_arrays import indexed
from phantomdb.query.values import NUMERIC, TEXT, array
from phantomdb.query.values.casts import to_text
from phantomdb.query.values.ordering import sort_key
from tests.support.oracles import collections as oracle
from tests.support.oracles.outcomes import assert_same

pytestmark = pytest.mark.seeds(3)

NUMBERS = [None, *map(Decimal, ["1", "1.0", "1.00", "2", "-3.5", "NaN", "Infinity", "1e40"])]
TEXTS = [None, "", "a", "b", "NuLl", "nulls", "a b", "\v", "\xa0", '"', "\\", "{", ","]
BY_NUMBER, BY_TEXT = sort_key(NUMERIC), sort_key(TEXT)


def folded(make, rows):
    state = make()
    for row in rows:
        state.add(*row)
    return state.result()


def test_one_of_the_values_is_chosen(seed):
    chance = Random(seed)
    for _ in range(300):
        values = chance.choices(NUMBERS, k=chance.randint(2, 5))
        assert_same(partial(collections.nullif, BY_NUMBER), partial(oracle.nullif, [NUMERIC]), *values[:2])
        for precedes in (lt, gt):
            plain = oracle.extreme(precedes, [NUMERIC])
            assert_same(partial(collections.extreme, precedes is gt, BY_NUMBER), plain, *values)
            states = (
                partial(collections.Extreme, precedes is gt, BY_NUMBER),
                partial(oracle.Extreme, precedes, [NUMERIC]),
            )
            assert_same(*[partial(folded, make) for make in states], list(zip(values)))
            numerics = partial(NumericExtreme, precedes is gt)
            assert_same(partial(folded, numerics), partial(folded, states[1]), list(zip(values)))
        modes = partial(collections.Mode, BY_NUMBER), partial(oracle.Mode, [NUMERIC])
        assert_same(*[partial(folded, make) for make in modes], list(zip(values * 2)))


@pytest.mark.parametrize("decisive", [False, True])
def test_truth_values_come_and_go(seed, decisive):
    values = Random(seed).choices([None, False, True], k=200)
    kernel, plain = collections.Truth(decisive=decisive), oracle.Truth(decisive=decisive)
    for at, value in enumerate(values):
        for state in (kernel, plain):
            state.add(value)
            assert at < 2 or state.remove(values[at - 2])
        assert kernel.result() is plain.result()


def test_elements_are_found_in_short_and_long_arrays(seed):
    chance = Random(seed)
    for _ in range(200):
        type_, values = chance.choice([(NUMERIC, NUMBERS), (TEXT, TEXTS), (array(TEXT), [None, [], ["a"], [None]])])
        items, others = (chance.choices(chance.sample(values, 3), k=chance.choice([0, 1, 2, 25])) for _ in range(2))
        key, wanted, is_null_equal = sort_key(type_), chance.choice(values), chance.random() < 0.5
        places = oracle.equal_places(type_, items, wanted)
        assert collections.positions(key, items, wanted) == places
        kept = [item for at, item in enumerate(items, 1) if at not in places]
        assert repr(collections.without(key, items, wanted)) == repr(kept)
        found = [(is_null_equal or one is not None) and oracle.equal_places(type_, items, one) for one in others]
        assert collections.has_all(indexed, key, is_null_equal, items, others) == all(found)
        assert collections.has_any(indexed, key, is_null_equal, items, others) == any(found)


def test_values_are_collected_in_their_order(seed):
    chance = Random(seed)
    for _ in range(300):
        rows = [(*chance.choices(TEXTS[:4], k=2), chance.choice(NUMBERS)) for _ in range(chance.randint(0, 9))]
        name, count, *given = chance.choice([("Count", 1), ("ArrayAggregate", 1), ("StringAggregate", 2, "")])
        orders = [(at, key, *chance.choices([False, True], k=2)) for at, key in [(2, BY_NUMBER), (1, BY_TEXT)]]
        orders = orders[: chance.randint(0, 2)]
        distinct = [(at, BY_TEXT, False, False) for at in range(count * chance.randint(0, 1))]
        make, make_plain = (partial(getattr(module, name), *given) for module in (collections, oracle))
        kernel = partial(collections.SortedAggregate, make, count, tuple(orders), tuple(distinct))
        as_orders = [[oracle.Order(*one) for one in each] for each in (orders, distinct)]
        plain = partial(oracle.SortedAggregate, make_plain, count, *as_orders)
        assert_same(partial(folded, kernel), partial(folded, plain), rows)


def test_the_text_of_an_array_has_quotes_where_needed(seed):
    items = Random(seed).choices(TEXTS, k=60)
    assert to_text(items, array(TEXT)) == oracle.write_texts(items)
