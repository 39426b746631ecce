"""ltree: a path of labels, such as Top.Science.Astronomy, with its functions and operators.

The dot sorts before every character of a label, so the stored texts are in the order of the tree.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import partial
from itertools import takewhile
from typing import Any

from phantomdb.core._ext.codec import unchanged
from phantomdb.query.errors import InvalidParameterValue, NullValueNotAllowed, ProgramLimitExceeded
from phantomdb.query.functions.registry import scalar
from phantomdb.query.library.types.ltree.labels import LEVELS_MAX, LtreeType, check_length, labels_of, syntax_error
from phantomdb.query.library.types.ltree.patterns import LQUERY, matches
from phantomdb.query.library.types.ltree.searches import LTXTQUERY, satisfies
from phantomdb.query.types.registry import register
from phantomdb.query.values import BOOL, INT, TEXT, Type, array

_PATH = re.compile(r"(\w++(\.\w++)*+)?")


@register
class Ltree(LtreeType):
    name, oid, array_oid = "ltree", 14020, 14021

    def parse(self, text: str) -> str:
        return _read(text)


LTREE = Ltree.declare()
LTREES = array(LTREE)


def _read(text: str) -> str:
    if not _PATH.fullmatch(text):
        raise syntax_error("ltree", text, "labels of letters, digits and underscores, with dots between them")
    for label in labels_of(text):
        check_length(label)
    return _within_limit(text)


def _within_limit(path: str) -> str:
    if path.count(".") >= LEVELS_MAX:
        raise ProgramLimitExceeded(f"number of ltree labels exceeds the maximum allowed ({LEVELS_MAX})")
    return path


def _joined(a: str, b: str) -> str:
    return _within_limit(f"{a}.{b}") if a and b else a or b


def is_ancestor(ancestor: str, path: str) -> bool:
    """Whether `path` is `ancestor` or lies below it."""
    return not ancestor or path == ancestor or path.startswith(ancestor + ".")


def _is_descendant(path: str, ancestor: str) -> bool:
    return is_ancestor(ancestor, path)


def _part(path: str, start: int, end: int) -> str:
    labels = labels_of(path)
    if not 0 <= start < len(labels) or end < start:
        raise InvalidParameterValue("invalid positions")
    return ".".join(labels[start:end])


def _subpath(path: str, start: int, count: int | None = None) -> str:
    levels = len(labels_of(path))
    start += levels if start < 0 else 0
    return _part(path, start, levels if count is None else levels + count if count < 0 else start + count)


def _index(path: str, part: str, start: int = 0) -> int:
    labels = labels_of(path)
    start = max(len(labels) + start, 0) if start < 0 else start
    rest = f".{'.'.join(labels[start:])}."
    found = rest.find(f".{part}.") if part else -1
    return -1 if found < 0 else start + rest.count(".", 0, found)


def _without_nulls(items: Sequence[str | None]) -> list[str]:
    if None in items:
        raise NullValueNotAllowed("array must not contain nulls")
    return [item for item in items if item is not None]


def _common_ancestor(paths: Sequence[str | None]) -> str | None:
    """The longest path that lies above all paths; None if one of them is empty."""
    if not paths or "" in _without_nulls(paths):
        return None
    levels = zip(*[labels_of(path)[:-1] for path in _without_nulls(paths)], strict=False)
    return ".".join([level[0] for level in takewhile(lambda level: len(set(level)) == 1, levels)])


def _matches_any(path: str, patterns: Sequence[str | None]) -> bool:
    return any(matches(path, pattern) for pattern in _without_nulls(patterns))


_Test = Callable[[Any, Any], bool]


def _first(test: _Test, paths: Sequence[str | None], other: object) -> str | None:
    return next((path for path in _without_nulls(paths) if test(path, other)), None)


_define = partial(scalar, extension=Ltree.extension)


def _define_test(symbol: str, commutator: str, left: Type, right: Type, test: _Test, summary: str) -> None:
    """Adds an operator in both directions. With ^ in front it is the same, but no index serves it."""
    for prefix in ("", "^"):
        name, other = prefix + symbol, prefix + commutator
        _define(name, (left, right), BOOL, test, None, summary, commutator=other)
        if left != right:
            _define(other, (right, left), BOOL, lambda a, b: test(b, a), None, summary, commutator=name)


def _any_path(test: _Test) -> _Test:
    return lambda paths, other: _first(test, paths, other) is not None


for _symbol, _commutator, _other, _test, _verb in (
    ("@>", "<@", LTREE, is_ancestor, "is the other or lies above it"),
    ("<@", "@>", LTREE, _is_descendant, "is the other or lies below it"),
    ("~", "~", LQUERY, matches, "matches the pattern"),
    ("?", "?", array(LQUERY), _matches_any, "matches one of the patterns"),
    ("@", "@", LTXTQUERY, satisfies, "matches the search"),
):
    _define_test(_symbol, _commutator, LTREE, _other, _test, f"whether the path {_verb}")
    _define_test(_symbol, _commutator, LTREES, _other, _any_path(_test), f"whether a path of the array {_verb}")
    if _other.element is None:
        _define(f"?{_symbol}", (LTREES, _other), LTREE, partial(_first, _test), None, f"the first path that {_verb}")

_define("||", (LTREE, LTREE), LTREE, _joined, None, "one path after the other")
_define("||", (LTREE, TEXT), LTREE, lambda path, text: _joined(path, _read(text)), None, "one path after the other")
_define("||", (TEXT, LTREE), LTREE, lambda text, path: _joined(_read(text), path), None, "one path after the other")
_define("nlevel", (LTREE,), INT, lambda path: len(labels_of(path)), None, "the number of labels")
_define(
    "subltree", (LTREE, INT, INT), LTREE, _part, None, "the labels from one position, counted from 0, up to another"
)
_define(
    "subpath",
    (LTREE, INT, INT),
    LTREE,
    _subpath,
    None,
    "so many labels from a position on; negative numbers count from the end",
    optional=1,
)
_define(
    "index", (LTREE, LTREE, INT), INT, _index, None, "the position of the second path in the first, or -1", optional=1
)
_define("lca", (LTREES,), LTREE, _common_ancestor, None, "the longest path that lies above all")
_define(
    "lca",
    (LTREE, LTREE, LTREE),
    LTREE,
    lambda *paths: _common_ancestor(paths),
    None,
    "the longest path that lies above all",
    is_variadic=True,
)
_define("text2ltree", (TEXT,), LTREE, _read, None, "the text as a path")
_define("ltree2text", (LTREE,), TEXT, unchanged, None, "the path as a text")
