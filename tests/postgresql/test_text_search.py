"""The functions of text search give PostgreSQL's answers for the manual's paragraphs, and for random texts."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import cache
from random import Random
from typing import Any

import psycopg
import pytest

import phantomdb
from phantomdb.frontends.sql.frontend import SqlSession
from phantomdb.frontends.sql.system.expressions import string_text as quoted
from phantomdb.query.catalog.search_configurations import LANGUAGES
from tests.support.paths import ROOT
from tests.support.postgresql.answers import complaint, judge_of, ours, theirs
from tests.support.postgresql.server import PostgresServer
from tests.support.texts import random_query, random_vector

WORD = re.compile(r"[^\W\d_]+(?:-[^\W\d_]+)*")
OF_TEXTS = [
    *"tea Cups the é ß ж e E x 1 23 0 org http:// <b> </b> &amp; <!-- -->".split(),
    *"   ..--//@_:+~'\"<>&#;?=,\n",
]
OF_QUERIES = [*"tea cups the a or OR tea-cups 1.5 é <-> <2> :* :A :1 :2B,3".split(), *'      &|!()""\'-\\:<,']
HEADLINES = [
    "",
    "MaxWords=9, MinWords=3",
    "MaxFragments=2",
    "MaxFragments=3, MaxWords=6, MinWords=2, ShortWord=1",
    "HighlightAll=true",
]
STEMMED_OTHERWISE = "university emergency added aktuelle lehrerinnen documentariști lopen".split()  # by Snowball 3
READERS = ["to_tsquery", "plainto_tsquery", "phraseto_tsquery", "websearch_to_tsquery"]


@cache
def manual() -> str:
    return "\n\n".join(page.read_text("utf-8") for page in sorted((ROOT / "docs").rglob("*.md")))


@pytest.fixture(scope="module")
def judge(postgresql: PostgresServer) -> Iterator[psycopg.Connection[Any]]:
    with judge_of(postgresql.connect()) as connection:
        yield connection


@pytest.fixture(scope="module")
def session() -> Iterator[SqlSession]:
    with phantomdb.open(":memory:") as db:
        yield SqlSession(db.session())


@pytest.fixture(scope="module")
def paragraphs() -> list[str]:
    return [paragraph[:1500] for paragraph in manual().split("\n\n") if WORD.search(paragraph[:1500])]


@pytest.mark.parametrize("language", LANGUAGES)
def test_words_have_postgresqls_stems(judge: psycopg.Connection[Any], session: SqlSession, language: str) -> None:
    words = set(WORD.findall(manual().lower()))
    listed = " ".join(sorted(words)[:: 1 if language == "english" else 10] + STEMMED_OTHERWISE)
    stems = f"SELECT w, ts_lexize('{language}_stem', w) FROM string_to_table('{listed}', ' ') w"
    assert {*ours(session, stems).rows} == {*theirs(judge, stems).rows}


def jumble(rng: Random, pieces: list[str]) -> str:
    return quoted("".join(rng.choices(pieces, k=rng.randint(1, 12))))


def searches(rng: Random, paragraph: str) -> Iterator[str]:
    words = WORD.findall(paragraph)
    at = rng.randrange(len(words))
    terms = [*rng.choices(words, k=3), f'"{" ".join(words[at : at + 3])}"', "or", f"-{rng.choice(words)}"]
    query = f"websearch_to_tsquery({quoted(' '.join(rng.sample(terms, rng.randint(1, 4))))})"
    yield (
        f"v, q, v @@ q, ts_rank(v, q, n), ts_rank_cd(v, q, n), ts_headline(t, q, '{rng.choice(HEADLINES)}') "
        f"FROM (VALUES ({quoted(paragraph)}, {query}, {rng.randrange(64)})) given (t, q, n), to_tsvector(t) v"
    )


def odd_texts(rng: Random, _: str) -> Iterator[str]:
    text = jumble(rng, OF_TEXTS)
    yield f"* FROM ts_parse('default', {text})"
    yield f"to_tsvector('simple', {text}), ts_headline('simple', {text}, 'tea:* | 1', '{rng.choice(HEADLINES)}')"


def odd_queries(rng: Random, _: str) -> Iterator[str]:
    text = jumble(rng, OF_QUERIES)
    yield from (f"{text}::tsquery", f"{text}::tsvector", *[f"{reader}({text})" for reader in READERS])


def operations(rng: Random, _: str) -> Iterator[str]:
    v, w = (f"'{random_vector(rng)}'::tsvector" for _ in "vw")
    q, r, s = (f"'{random_query(rng, depth)}'::tsquery" for depth in (3, 1, 1))
    q = q.replace("tea:*", "teap:*").replace("cup:*", "cu:*")  # of `tea` and `tea:*`, PostgreSQL ranks by either
    yield f"v @@ q, ts_rank(v, q, n), ts_rank_cd(v, q, n) FROM (VALUES ({v}, {q}, {rng.randrange(64)})) t (v, q, n)"
    yield f"v || w, v < w, length(v), ts_filter(v, '{{a,d}}'), setweight(v, 'c') FROM (VALUES ({v}, {w})) t (v, w)"
    yield f"q <-> !!r, q < r, q @> r, querytree(q), ts_rewrite(q, r, s) FROM (VALUES ({q}, {r}, {s})) t (q, r, s)"
    yield f"to_tsquery('{random_query(rng).replace('cup', 'the').replace('pot', 'tea-pots')}')"


@pytest.mark.slow
@pytest.mark.parametrize("count", [40, pytest.param(1000, marks=pytest.mark.long)])
@pytest.mark.parametrize("cases", [searches, odd_texts, odd_queries, operations])
def test_random_calls_give_postgresqls_answers(
    judge: psycopg.Connection[Any],
    session: SqlSession,
    paragraphs: list[str],
    cases: Callable[[Random, str], Iterator[str]],
    count: int,
) -> None:
    wrong = []
    for seed in range(count):
        for case in cases(Random(seed), Random(seed).choice(paragraphs)):
            expected, found = theirs(judge, f"SELECT {case}"), ours(session, f"SELECT {case}")
            if what := complaint(expected, found, True):
                wrong.append(f"{what}: {case}\n  PostgreSQL: {expected}\n  PhantomDB:  {found}")
    assert not wrong, f"{len(wrong)} differ\n" + "\n".join(sorted(wrong, key=len)[:8])


def test_a_fragment_that_is_cut_at_a_repeated_term_counts_as_shorter(session: SqlSession) -> None:
    text = "(name, type, None, None, precision, scale, None) of each column; None for a statement without rows."
    query, options = "none <-> none <-> precis | without", HEADLINES[3]
    ((headline,),) = ours(session, f"SELECT ts_headline('{text}', '{query}'::tsquery, '{options}')").rows
    assert headline.split(" ... ")[1] == "<b>None</b>) of each column; <b>None</b>"
