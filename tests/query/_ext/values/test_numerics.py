"""The kernels of numerics give the digits and the errors of the decimal module's arithmetic."""

from __future__ import annotations

import math
import operator
from decimal import ROUND_CEILING, ROUND_DOWN, ROUND_FLOOR, ROUND_HALF_UP, Decimal
from functools import partial
from random import Random

import pytest

from phantomdb.query._ext import values as numerics
from phantomdb.query._ext.values import (
    KERNELS,
    ColumnValue,
    NumericCall,
    NumericComparison,
    NumericSource,
    float_key,
    unboxed,
)
from phantomdb.query.functions.numbers.arithmetic import numeric_root
from phantomdb.query.values import NUMERIC, decimal
from phantomdb.query.values.numbers import EXACT, WITH_NAN, float_from_numeric, read_numeric
from tests.support.oracles import numerics as oracle
from tests.support.oracles.outcomes import assert_same, outcome

pytestmark = pytest.mark.seeds(3)

EDGES = [Decimal(text) for text in "0 -0 0.00 -0.00 0E-50 0E+3 1E+3 NaN Infinity -Infinity 9E+131071 1E-400".split()]
BINARY = {
    "+": lambda a, b: oracle.numeric_in_range(WITH_NAN.add(a, b)),
    "-": lambda a, b: oracle.numeric_in_range(WITH_NAN.subtract(a, b)),
    "*": lambda a, b: oracle.numeric_in_range(WITH_NAN.multiply(a, b)),
    "/": oracle.numeric_quotient,
    "div": oracle.whole_quotient,
    "%": oracle.numeric_remainder,
}
ROUNDINGS = {"round": ROUND_HALF_UP, "trunc": ROUND_DOWN, "ceil": ROUND_CEILING, "floor": ROUND_FLOOR}


def number(chance: Random, *, edges: float = 0.05) -> Decimal:
    """Often near a power of two or ten, where an integer overflows or a digit is carried."""
    if chance.random() < edges:
        return chance.choice(EDGES[: None if chance.random() < 0.1 else -2])
    length = chance.choice([chance.randint(1, 6), chance.randint(1, 20), chance.randint(1, 42)])
    near = chance.choice([10**length, 5 * 10**length, 2 ** chance.choice([15, 31, 53, 63, 64, 124, 125, 126])])
    digits = near + chance.randint(-1, 1) if chance.random() < 0.3 else chance.randrange(10**length)
    return Decimal(
        f"{chance.choice('+-')}{digits}E-{chance.choice([0, 2, chance.randint(0, 6), chance.randint(0, 40)])}"
    )


def test_operators(seed):
    chance = Random(seed)
    for _ in range(1000):
        a, b = number(chance), number(chance)
        for name, plain in BINARY.items():
            assert_same(KERNELS[name], plain, a, b)


def test_a_result_goes_on_to_the_next_kernel_with_all_its_digits(seed):
    chance = Random(seed)
    for _ in range(1500):
        inner, outer = chance.choices(list(BINARY), k=2)
        row = [number(chance) for _ in range(3)]
        call = NumericCall(KERNELS[outer], NumericCall(KERNELS[inner], ColumnValue(0), ColumnValue(1)), ColumnValue(2))
        assert_same(call, lambda row, f=BINARY[outer], g=BINARY[inner]: f(g(row[0], row[1]), row[2]), row)
        assert call([None, *row[1:]]) is None


def test_comparisons_have_the_order_of_sorts(seed):
    chance = Random(seed)
    plain = {"=": "eq", "<>": "ne", "<": "lt", "<=": "le", ">": "gt", ">=": "ge"}
    tests = [
        (NumericComparison(name, ColumnValue(0), ColumnValue(1)), getattr(operator, plain[name])) for name in plain
    ]
    for _ in range(1000):
        a = number(chance, edges=0.2)
        b = WITH_NAN.multiply(a, Decimal("1.000")) if chance.random() < 0.3 else number(chance, edges=0.2)
        for test, compare in tests:
            assert (test([a, b]), test([a, None])) == (compare(float_key(a), float_key(b)), None), (a, b)


def test_rounding_and_casts(seed):
    chance = Random(seed)
    for _ in range(700):
        a, places, bits = number(chance), chance.randint(-42, 42), chance.choice([16, 32, 64])
        for name, rounding in ROUNDINGS.items():
            assert_same(KERNELS[name], partial(oracle.to_whole, rounding=rounding), a)
        assert_same(KERNELS["round"], lambda a, n: oracle.numeric_in_range(oracle.round_half_away(a, n)), a, places)
        assert_same(KERNELS["trunc"], oracle.cut, a, places)
        assert_same(KERNELS["negate"], lambda a: oracle.numeric_in_range(EXACT.minus(a)), a)
        assert_same(KERNELS["sign"], oracle.sign, a)
        assert_same(KERNELS["abs"], Decimal.copy_abs, a)
        assert_same(KERNELS["float8"], partial(float_from_numeric, bits=64), a)
        assert_same(numerics.cast_to_integer(bits), partial(oracle.int_from_numeric, bits=bits), a)
        type_ = chance.choice([NUMERIC, decimal(chance.randint(1, 45), chance.choice([0, 2, chance.randint(0, 45)]))])
        assert_same(numerics.cast_to_numeric(type_), lambda a, type_=type_: oracle.fit_numeric(a, type_), a)
        assert_same(numerics.cast_to_text(type_), partial(oracle.write_numeric, type_=type_), a)
        if a.is_finite():
            assert_same(numerics.first_group, oracle.first_group, a)


def test_numerics_are_read_from_texts(seed):
    chance = Random(seed)
    odd = [
        "",
        " ",
        "\t\v",
        "+",
        "-",
        ".",
        "e",
        "E-",
        "e+3",
        "e-40",
        "e-16384",
        "e131071",
        "e9999999999",
        "0",
        "_",
        "\0",
    ]
    for _ in range(1000):
        middle = chance.choice([*[f"{number(chance):f}"] * 4, "5", "0", "", "Inf", "nan", "infinity", "٣", "\u212a"])
        ends = chance.choices(odd, [20] + [1] * (len(odd) - 1), k=3)
        assert_same(read_numeric, oracle.read_numeric, f"{ends[0]}{middle}{ends[1]}{ends[2]}")


def test_a_float_keeps_its_certain_digits(seed):
    chance = Random(seed)
    for _ in range(2000):
        bits, power = chance.choice([32, 64]), 10.0 ** chance.randint(-7, 17)
        tie = chance.randrange(10 ** (5 if bits == 32 else 14)) + chance.choice([0.5, 0.25, 0.125])
        near = math.nextafter(power, chance.choice([0, power, math.inf]))
        value = chance.choice([-1, 1]) * chance.choice([chance.random() * power, tie, near, float(number(chance))])
        kernel = NumericSource(numerics.number_in_float, KERNELS["numeric"])
        assert_same(partial(kernel, bits), partial(oracle.numeric_from_float, bits=bits), value)


def test_integers_are_read_and_checked(seed):
    chance = Random(seed)
    for _ in range(1500):
        bits = chance.choice([16, 32, 64])
        value = chance.choice([-1, 1]) * chance.choice([2 ** (bits - 1), 2**64, 2**128, 7]) + chance.randint(-1, 1)
        assert_same(numerics.int_in_range, oracle.int_in_range, value, bits)
        ends = chance.choices(
            ["", "", "", "", " ", "\n\t", "+", "-", "00", ".", "e1", "\0", "_", "\xa0", "٣", "0" * 1000], k=2
        )
        assert_same(numerics.read_int, oracle.read_int, bits, chance.choice([str(value), "", "5"]).join(ends))


@pytest.mark.parametrize(
    ("make", "plain"),
    [
        (numerics.NumericSum, oracle.NumericSum),
        (numerics.NumericAverage, oracle.NumericAverage),
        (numerics.IntSum, oracle.IntSum),
        (partial(numerics.NumericVariance, False, None), partial(oracle.NumericVariance, False, False)),
        (partial(numerics.NumericVariance, True, numeric_root), partial(oracle.NumericVariance, True, True)),
    ],
)
def test_sums_over_a_moving_frame(seed, make, plain):
    chance, as_kernels_give = Random(seed), unboxed(NumericCall(KERNELS["numeric"], ColumnValue(0)))
    for _ in range(60):
        state, expected, held = make(), plain(), []
        most = 10 ** chance.randint(1, 19)
        draw = partial(chance.randint, -most, most)
        if make is not numerics.IntSum and chance.random() < 0.6:
            draw = partial(number, chance, edges=0.01)
        for _ in range(12):
            if held and chance.random() < 0.3:
                is_removed = state.remove(held[0])
                assert is_removed == expected.remove(held.pop(0))
                if not is_removed:
                    break
            else:
                held.append(value := None if chance.random() < 0.1 else draw())
                state.add(as_kernels_give([value]) if isinstance(value, Decimal) else value)
                expected.add(value)
            assert outcome(state.result) == outcome(expected.result), held


def test_nan_sorts_last_and_equals_itself(seed):
    chance = Random(seed)
    values = [number(chance, edges=0.3) for _ in range(100)]
    for numbers in (values, list(map(float, values))):
        plain = lambda value: (True, 0) if value != value else (False, value)
        assert list(map(repr, sorted(numbers, key=float_key))) == list(map(repr, sorted(numbers, key=plain)))
        assert len(set(map(float_key, numbers))) == len(set(map(plain, numbers)))
