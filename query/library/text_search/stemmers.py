"""Snowball's stemming algorithms in the version of PostgreSQL 15, which is 2.2.

Stems are a stored format: lexemes come with dumps and stay in tables, and a query with other stems misses them. So an
installed package of another version is never used. PyStemmer has the algorithms in C, but no wheel of that version for
newer Pythons; snowballstemmer has them in Python, and is slower only for a word that no analyzer has seen yet.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from importlib import import_module

from phantomdb.query.errors import NotInThatState

SNOWBALL = "2.2.0"


def stemmer(language: str) -> Callable[[str], str]:
    """A function from a word to its stem. It has a state, so each thread needs its own. Raises NotInThatState if no
    package has the version."""
    if _has_snowball("pystemmer"):
        algorithm = import_module("Stemmer").Stemmer(language, 0)
    elif _has_snowball("snowballstemmer"):  # whose stemmer() would take any PyStemmer
        algorithm = getattr(import_module("snowballstemmer"), f"{language.title()}Stemmer")()
    else:
        raise NotInThatState(f"text search needs Snowball {SNOWBALL}: pip install snowballstemmer=={SNOWBALL}")
    stem: Callable[[str], str] = algorithm.stemWord
    return stem


@cache
def _has_snowball(package: str) -> bool:
    from importlib import metadata  # it loads the modules of e-mail, which most programs never need

    try:
        return metadata.version(package).startswith(SNOWBALL)
    except metadata.PackageNotFoundError:
        return False
