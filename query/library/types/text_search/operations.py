"""The functions and operators on vectors and queries: matches, ranks, and what takes them apart or joins them."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

from phantomdb.query.errors import (
    EmptyString,
    NullValueNotAllowed,
)
from phantomdb.query.functions.properties import Operation
from phantomdb.query.functions.registry import FunctionKind, Overload, register, scalar
from phantomdb.query.library._ext import text_search as tsvector
from phantomdb.query.library.text_search import queries, vectors
from phantomdb.query.library.text_search.queries import AND, NOT, OR, Operator
from phantomdb.query.library.text_search.ranks import RANKS, Rank, checked_weights, matches
from phantomdb.query.library.text_search.vectors import POSITION_MAX, WEIGHT_SHIFT, WEIGHTS, weight_named
from phantomdb.query.library.types.text_search.types import TSQUERY, TSVECTOR
from phantomdb.query.values import BOOL, INT, REAL, SMALLINT, TEXT, Type, array

Texts = Sequence[str | None]
_TEXTS = array(TEXT)
_LETTER = Type(TEXT.kind, name="char")  # of a weight; dumps name the types of arguments


def _define(
    names: str, arguments: tuple[Type, ...], result: Type, python: Callable[..., object], summary: str, **more: Any
) -> None:
    for name in names.split():
        scalar(name, arguments, result, python, None, summary, **more)


# -------------------------------------------------------------------- matches and ranks


def _weighted(rank: Rank, given: Sequence[float | None], vector: bytes, query: bytes, normalization: int = 0) -> float:
    return rank(vector, query, normalization, checked_weights(given))


for _name in ("@@", "@@@"):
    for _operands, _matches in (
        ((TSVECTOR, TSQUERY), matches),
        ((TSQUERY, TSVECTOR), lambda query, vector: matches(vector, query)),
    ):
        _define(
            _name,
            _operands,
            BOOL,
            _matches,
            "whether a vector matches a query",
            operation=Operation.TEXT_MATCH,
            commutator=_name,
            is_long=True,
        )
for _name, _summary in (
    ("ts_rank", "how well a vector matches a query, by the frequency of its lexemes"),
    ("ts_rank_cd", "how well a vector matches a query, by the density of its covers"),
):
    for _first, _rank in (((), RANKS[_name]), ((array(REAL),), partial(_weighted, RANKS[_name]))):
        _define(
            _name,
            (*_first, TSVECTOR, TSQUERY, INT),
            REAL,
            _rank,
            _summary,
            optional=1,
            operation=Operation.TEXT_RANK,
            is_long=True,
        )


# -------------------------------------------------------------------- vectors


def _encoded(lexemes: Texts) -> set[bytes]:
    return {lexeme.encode() for lexeme in lexemes if lexeme is not None}


def _with_weight(vector: bytes, letter: str, lexemes: Texts | None = None) -> bytes:
    weighted = tsvector.with_weight(vector, weight_named(letter[:1]))
    if lexemes is None:
        return weighted
    wanted, pairs = _encoded(lexemes), zip(tsvector.entries(vector), tsvector.entries(weighted), strict=True)
    return tsvector.from_entries([new if new[0] in wanted else old for old, new in pairs])


def _stripped(vector: bytes) -> bytes:
    return tsvector.from_entries([(lexeme, b"") for lexeme, _ in tsvector.entries(vector)])


def _without(vector: bytes, lexemes: Texts) -> bytes:
    unwanted = _encoded(lexemes)
    return tsvector.from_entries([entry for entry in tsvector.entries(vector) if entry[0] not in unwanted])


def _filtered(vector: bytes, letters: Texts) -> bytes:
    if None in letters:
        raise NullValueNotAllowed("weight array may not contain nulls")
    weights = {weight_named((letter or "")[:1]) for letter in letters}
    kept = {
        lexeme: [position for position in positions if position >> WEIGHT_SHIFT in weights]
        for lexeme, positions in vectors.lexemes(vector).items()
    }
    return vectors.stored({lexeme: positions for lexeme, positions in kept.items() if positions})


def _of_array(lexemes: Texts) -> bytes:
    if None in lexemes:
        raise NullValueNotAllowed("lexeme array may not contain nulls")
    if "" in lexemes:
        raise EmptyString("lexeme array may not contain empty strings")
    return vectors.stored(dict.fromkeys(_encoded(lexemes), ()))


def _to_array(vector: bytes) -> list[str]:
    return [lexeme.decode() for lexeme, _ in tsvector.entries(vector)]


def _rows(vector: bytes) -> Iterator[tuple[str, list[int] | None, list[str] | None]]:
    for lexeme, positions in vectors.lexemes(vector).items():
        weights = [WEIGHTS[position >> WEIGHT_SHIFT] for position in positions]
        yield lexeme.decode(), [position & POSITION_MAX for position in positions] or None, weights or None


_define("|| tsvector_concat", (TSVECTOR, TSVECTOR), TSVECTOR, vectors.concatenated, "one vector behind the other")
_define(
    "setweight",
    (TSVECTOR, _LETTER, _TEXTS),
    TSVECTOR,
    _with_weight,
    "gives all, or these, lexemes a weight",
    optional=1,
)
_define("strip", (TSVECTOR,), TSVECTOR, _stripped, "the vector without positions and weights")
_define("length", (TSVECTOR,), INT, tsvector.lexeme_count, "the number of lexemes")
_define("ts_delete", (TSVECTOR, TEXT), TSVECTOR, lambda vector, lexeme: _without(vector, [lexeme]), "without a lexeme")
_define("ts_delete", (TSVECTOR, _TEXTS), TSVECTOR, _without, "without these lexemes")
_define(
    "ts_filter", (TSVECTOR, array(_LETTER)), TSVECTOR, _filtered, "only the positions that have one of these weights"
)
_define("tsvector_to_array", (TSVECTOR,), _TEXTS, _to_array, "the lexemes")
_define("array_to_tsvector", (_TEXTS,), TSVECTOR, _of_array, "a vector of these lexemes, without positions")
register(
    Overload(
        "unnest",
        FunctionKind.TABLE,
        (TSVECTOR,),
        TEXT,
        _rows,
        summary="a row for each lexeme",
        columns=(("lexeme", TEXT), ("positions", array(SMALLINT)), ("weights", _TEXTS)),
    )
)


# -------------------------------------------------------------------- queries


def _phrase(first: bytes, second: bytes, distance: int = 1) -> bytes:
    return queries.combined(queries.phrase(distance), first, second)


def _searchable_part(query: bytes) -> str:
    listed = queries.items(query)
    return queries.text_of(queries.without_negations(listed)) or ("T" if listed else "")


def _contains(query: bytes, other: bytes) -> bool:
    return queries.lexemes_of(query) >= queries.lexemes_of(other)


def _rewritten(query: bytes, target: bytes, substitute: bytes) -> bytes:
    from phantomdb.query.library.text_search.rewriting import rewritten

    return rewritten(query, [(target, substitute)])


_TWO = (TSQUERY, TSQUERY)
_define("&& tsquery_and", _TWO, TSQUERY, partial(queries.combined, Operator(AND)), "a query for both")
_define("|| tsquery_or", _TWO, TSQUERY, partial(queries.combined, Operator(OR)), "a query for either")
_define("!! tsquery_not", (TSQUERY,), TSQUERY, partial(queries.combined, Operator(NOT)), "a query for the opposite")
_define("<->", _TWO, TSQUERY, _phrase, "a query for the first directly before the second")
_define("tsquery_phrase", (*_TWO, INT), TSQUERY, _phrase, "a query for the second so far behind the first", optional=1)
_define("@> tsq_mcontains", _TWO, BOOL, _contains, "whether a query has all lexemes of the second")
_define("<@ tsq_mcontained", _TWO, BOOL, lambda a, b: _contains(b, a), "whether the second query has all its lexemes")
_define("numnode", (TSQUERY,), INT, queries.item_count, "the number of lexemes and operators")
_define("querytree", (TSQUERY,), TEXT, _searchable_part, "the part of a query that an index can search for; T if none")
_define(
    "ts_rewrite",
    (*_TWO, TSQUERY),
    TSQUERY,
    _rewritten,
    "the query with a target replaced by a substitute",
    is_long=True,
)
