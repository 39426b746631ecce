"""The kernels of texts give the results and the errors of their plain definitions."""

from __future__ import annotations

import re
from functools import partial
from random import Random

import pytest

from phantomdb.core._ext.support import WouldBlock, limited
from phantomdb.query._ext.values import kernels as texts
from phantomdb.query.functions.registry import resolve
from phantomdb.query.values import INT, TEXT
from tests.support.oracles import texts as oracle
from tests.support.oracles.outcomes import assert_same

pytestmark = pytest.mark.seeds(3)

LETTERS = "aaab  Zz@`[{1_-ßΣσςİıǅéÉ𐐀𐐨\0"


def text(chance: Random, most: int = 8) -> str:
    return "".join(chance.choices(LETTERS[: chance.choice([4, 14, None])], k=chance.randint(0, most)))


def count(chance: Random) -> int:
    return chance.randint(-10, 12) if chance.random() < 0.9 else chance.choice([-(2**31), 2**31 - 1])


def test_case(seed):
    chance = Random(seed)
    for _ in range(1000):
        one = text(chance) + chr(chance.randrange(0x2200)) + text(chance, 2)
        for name in ("lower", "upper", "initcap", "folded"):
            assert_same(getattr(texts, name), getattr(oracle, name), one)


def test_parts(seed):
    chance = Random(seed)
    for _ in range(1000):
        one, other, n = text(chance), text(chance, 2), count(chance)
        for value in (one, one.encode()):
            assert_same(texts.substring, oracle.substring, value, n, chance.choice([None, count(chance)]))
        assert texts.left(one, n) == (one[:n] if n >= 0 else one[: max(len(one) + n, 0)])
        assert texts.right(one, n) == (one[max(len(one) - n, 0) :] if n >= 0 else one[-n:])
        assert texts.position(one, other) == one.find(other) + 1
        assert_same(texts.split_part, oracle.split_part, one, other, chance.choice([n, n // 4]))
        assert_same(texts.lpad, oracle.lpad, one, n, other)
        assert_same(texts.rpad, oracle.rpad, one, n, other)
        assert_same(texts.replace, oracle.replace, one, other, text(chance, 3))
        assert_same(texts.concatenate, oracle.both, one, other)
        ends, unwanted = chance.choices([False, True], k=2), other * chance.choice([1, 300])
        assert_same(texts.trim, oracle.trimmed, *ends, one, unwanted)
        assert_same(texts.trim, oracle.trimmed, *ends, one.encode(), unwanted.encode())


def test_texts_are_split_and_put_together(seed):
    chance = Random(seed)
    for _ in range(400):
        one, separator, null_text = (chance.choice([None, *[text(chance, most)] * 5]) for most in (8, 1, 1))
        assert_same(texts.split, oracle.split, one, separator, null_text)
        items = texts.split(one, "a", "")
        assert_same(texts.join_items, oracle.join_items, str.upper, items, separator, null_text)
        one, part = one or "", separator or ""
        assert (texts.has_end(-1, part, one), texts.has_end(1, part, one)) == (one.startswith(part), one.endswith(part))
        matches = list(re.finditer(chance.choice(["(a)", "(a)*", "(b)?a", "()", "( |$)"]), one))
        assert_same(texts.split_at_matches, oracle.split_at_matches, one, matches)
        template = tuple(chance.choices([0, 1, "", "é"], k=chance.randint(0, 3)))
        assert_same(texts.replace_matches, oracle.replace_matches, one, matches, template)


def test_values_are_joined_and_filled_in(seed):
    chance, types, writers = Random(seed), (TEXT, TEXT, INT, TEXT), (str, str, str)
    for _ in range(500):
        values = [chance.choice([None, one, one]) for one in (text(chance), chance.randint(-9, 9), text(chance))]
        template = "".join(chance.choices(["%s", "%I", "%L", "%%", "%-5s", "%*s", "%1$*2$s", "%3$4L", "%", "a"], k=2))
        assert_same(resolve("format", types).overload.python, partial(oracle.format_values, writers), template, *values)
        separator = chance.choice([None, "", ", "])
        assert_same(resolve("concat_ws", types).overload.python, oracle.concat_ws(writers), separator, *values)


@pytest.mark.parametrize("template", ["%200000s", "%1$s" * 20_000, " " * 200_000], ids=["wide", "repeated", "long"])
def test_format_leaves_a_long_text_to_a_thread(seed, template):
    call = resolve("format", (TEXT, TEXT)).overload.python
    assert limited(call, "%I", "a b") == '"a b"'
    assert len(call(template, "ten digits")) == 200_000
    with pytest.raises(WouldBlock):
        limited(call, template, "ten digits")
