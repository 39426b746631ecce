"""Functions of PostgreSQL's extension pg_trgm: how alike two texts are, by the trigrams that they share.

    "Cat's"  -->  words: cat, s  -->  "  c", " ca", "cat", "at ", "  s", " s "

A word is a run of letters and digits, in lower case, with two blanks before it and one after. The similarity of two
sets of trigrams is the size of their intersection divided by that of their union.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import lru_cache, partial
from itertools import chain, groupby
from operator import itemgetter

from phantomdb.query import context
from phantomdb.query._ext.values.kernels import folded
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.registry import Volatility, scalar
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import BOOL, REAL, TEXT, array
from phantomdb.query.values.numbers import to_real

SIMILARITY = "pg_trgm.similarity_threshold"
WORD_SIMILARITY = "pg_trgm.word_similarity_threshold"
STRICT_WORD_SIMILARITY = "pg_trgm.strict_word_similarity_threshold"
_DEFAULTS = {SIMILARITY: 0.3, WORD_SIMILARITY: 0.6, STRICT_WORD_SIMILARITY: 0.5}
_WORD = pattern(r"[^\W_]+")
_CACHED_CHARACTERS = 1000


def _trigrams_by_word(text: str) -> Iterator[list[str]]:
    for found in _WORD.finditer(text):
        word = f"  {folded(found[0])} "
        yield [word[at : at + 3] for at in range(len(word) - 2)]


def in_order(text: str) -> Iterator[str]:
    """The trigrams of all words of a text, from its beginning to its end."""
    return chain.from_iterable(_trigrams_by_word(text))


def trigrams(text: str) -> frozenset[str]:
    """The trigrams of all words of a text."""
    return frozenset(in_order(text))


_recent_trigrams = lru_cache(maxsize=16)(trigrams)


def _trigrams_of_argument(text: str) -> frozenset[str]:
    """trigrams(), but the text that is searched for is taken apart once, not for each row."""
    return _recent_trigrams(text) if len(text) <= _CACHED_CHARACTERS else trigrams(text)


def similarity(a: str, b: str) -> float:
    one, other = _trigrams_of_argument(a), _trigrams_of_argument(b)
    shared = len(one & other)
    return to_real(shared / (len(one) + len(other) - shared)) if shared else 0.0


def word_similarity(word: str, text: str) -> float:
    """The similarity of `word` to the most similar stretch of `text`."""
    return _best_stretch(_trigrams_of_argument(word), zip(in_order(text)))


def strict_word_similarity(word: str, text: str) -> float:
    """The similarity of `word` to the most similar stretch of whole words in `text`."""
    return _best_stretch(_trigrams_of_argument(word), _trigrams_by_word(text))


def _best_stretch(wanted: frozenset[str], pieces: Iterable[Sequence[str]]) -> float:
    """The highest similarity of `wanted` to the trigrams of consecutive pieces.

    For each end of a stretch the best start is chosen, and no later stretch starts before that one. PostgreSQL searches
    in the same greedy way, so both find the same."""
    best = 0.0
    last_seen: dict[str, int] = {}  # the trigrams since the start, in the order of their last pieces
    for end, piece in enumerate(pieces):
        for trigram in piece:
            last_seen.pop(trigram, None)
            last_seen[trigram] = end
        if wanted.isdisjoint(piece):
            continue
        shared = others = best_start = 0
        best_here = 0.0
        for start, added in groupby(reversed(last_seen.items()), itemgetter(1)):
            for trigram, _ in added:
                shared += trigram in wanted
                others += trigram not in wanted
            if (found := shared / (len(wanted) + others)) >= best_here:
                best_here, best_start = found, start
        best = max(best, best_here)
        last_seen = {trigram: at for trigram, at in last_seen.items() if at >= best_start}
    return to_real(best)


def threshold(setting: str) -> float:
    """The similarity from which the operator that goes by `setting` is true, in the running statement's session."""
    configuration = context.current().configuration
    shown = None if configuration is None else configuration.show(setting)
    return float(shown) if shown else _DEFAULTS[setting]


def _set_limit(limit: float) -> float:
    configuration = context.current().configuration
    if configuration is None:
        raise FeatureNotSupported("set_limit() needs a session of SQL")
    return to_real(float(configuration.change(SIMILARITY, f"{limit:g}", False)))


_Measure = Callable[[str, str], float]
_define = partial(scalar, extension="pg_trgm")


def _swapped(measure: _Measure) -> _Measure:
    return lambda a, b: measure(b, a)


def _define_operators(measure: _Measure, setting: str, test: str, commutator: str, distance: str, named: str) -> None:
    define = partial(_define, is_long=measure is not similarity)
    define(
        test,
        (TEXT, TEXT),
        BOOL,
        lambda a, b: measure(a, b) >= threshold(setting),
        None,
        f"whether {named} reaches the setting {setting}",
        volatility=Volatility.STABLE,
        commutator=commutator,
    )
    define(distance, (TEXT, TEXT), REAL, lambda a, b: to_real(1 - measure(a, b)), None, f"1 - {named}")


_define("similarity", (TEXT, TEXT), REAL, similarity, None, "the share of trigrams that two texts have in common")
_define_operators(similarity, SIMILARITY, "%", "%", "<->", "similarity(a, b)")
for _measure, _setting, _summary, (_test, _distance), (_swapped_test, _swapped_distance) in (
    (word_similarity, WORD_SIMILARITY, "stretch", ("<%", "<<->"), ("%>", "<->>")),
    (strict_word_similarity, STRICT_WORD_SIMILARITY, "run of words", ("<<%", "<<<->"), ("%>>", "<->>>")),
):
    _name = _measure.__name__
    _define(
        _name,
        (TEXT, TEXT),
        REAL,
        _measure,
        None,
        f"the similarity of a to the most similar {_summary} in b",
        is_long=True,
    )
    _define_operators(_measure, _setting, _test, _swapped_test, _distance, f"{_name}(a, b)")
    _define_operators(_swapped(_measure), _setting, _swapped_test, _test, _swapped_distance, f"{_name}(b, a)")
_define("show_trgm", (TEXT,), array(TEXT), lambda text: sorted(trigrams(text)), None, "the trigrams of a text")
_define(
    "show_limit",
    (),
    REAL,
    lambda: to_real(threshold(SIMILARITY)),
    None,
    "the threshold of %",
    volatility=Volatility.STABLE,
)
_define("set_limit", (REAL,), REAL, _set_limit, None, "sets the threshold of %", volatility=Volatility.VOLATILE)
