"""Bounds the work that a pattern causes inside the package `regex`, before the package gets it.

Compiling holds the interpreter and has no time limit. Two things make it far dearer than the pattern is long:

    ((a{200}){200}){200}    a repeated part is copied as often as it must occur: here into eight million nodes
    aaaa...a                the search table of a literal text takes time with the cube of its length

So the nodes are counted first, and long literals are split. That needs the structure of the pattern as the package
sees it. Where the package would find a mistake, any count will do.
"""

from __future__ import annotations

import re

from phantomdb.query.errors import InvalidRegularExpression
from phantomdb.query.support.budgets import require_room
from phantomdb.query.support.pattern import pattern

CHARACTERS_MAX = 1_000_000
ADDED_NODES_MAX = 200_000  # beyond one for each character
_NODE_BYTES = 400  # while it is compiled
_GROUP_NODES = 6  # also of \R and \X, which stand for groups
_CAPTURE_NODES = 50  # more than it has, since time grows with the square of the captures in a row
_FOLDED_SET_NODES = 250  # under the flag f a set becomes a choice among all letters that fold to several
_LITERAL_CHARACTERS = 100
_ALWAYS = r"(?:\b|\B)"  # true everywhere, but the package does not know it

_CLASS = r"\[:\^?[\w &.-]*+(?:[:=] *+[\w &./-]++)?:\]"
_SET = rf"\[\^?+\]?+(?:\\.|{_CLASS}|[^\]])*+\]?"
_COMMENT = r"\(\?#(?:\\.|[^)])*+\)?"
_FLAGS = r"\(\?(?!R)(?P<on>(?:V[01]|[A-Za-z])*+)(?:-(?P<off>[A-Za-z]++))?"
_ESCAPE = r"\\(?:[NpP]\{[\w ^&./:=-]*+\}|[pP]\w|[gL]<(?u:[\w+-])*+>|x\{\w++\}|x\w\w|u\w{4}|U\w{8}|\d{1,3}|.)"
_TOKEN = pattern(
    "|".join(
        [
            rf"(?P<comment>{_COMMENT})",
            rf"(?P<flags>{_FLAGS}[:)])",
            r"(?P<call>\((?:\?(?:P[=>&]|[R&\d+-])|\*)[^()]*+\))",
            r"(?P<group>\(\?(?:<?[=!]|[>|]|\([^?()]*+\)|(?=\()))",
            r"(?P<capture>\((?:\?P?<[^>()]*+>)?)",
            r"(?P<end>\))",
            r"(?P<count>(?:[?*+]|\{(?!\})(?P<least>\d*+)(?:,\d*+)?\})[?+]?)",
            rf"(?P<fuzzy>\{{[\d<=]*+[deis][\ddeis<=+,]*+(?::(?:{_SET}|{_ESCAPE}|[^()|?*+\[\\]))?\}})",
            rf"(?P<set>{_SET})",
            rf"(?P<atom>{_ESCAPE}|.)",
        ]
    ),
    re.ASCII | re.DOTALL,
)
_BLANKS = pattern(r"(?:\s|#[^\n]*+)++")


def bounded(source: str, *, is_verbose: bool) -> str:
    """Returns a pattern of the same meaning that is safe to compile, without the flag VERBOSE. Raises
    InvalidRegularExpression if it is too complex, and MemoryError if the thread's budget has no room for it."""
    require_short(source)
    tokens = list(_TOKEN.finditer(_without_blanks(source, is_verbose)))
    require_room(_NODE_BYTES * _node_count(tokens, len(source) + ADDED_NODES_MAX))
    return _with_short_literals(tokens)


def require_short(source: str) -> None:
    if len(source) > CHARACTERS_MAX:
        raise _too_complex(f"it may have at most {CHARACTERS_MAX:,} characters")


def _too_complex(advice: str) -> InvalidRegularExpression:
    return InvalidRegularExpression(f"invalid regular expression: regular expression is too complex: {advice}")


def _without_blanks(source: str, is_verbose: bool) -> str:
    """Applies the flag x and removes it. The package allows blanks and comments even between the digits of a count."""
    pieces, outer, position = list[str](), list[bool](), 0
    while True:
        if is_verbose and (blanks := _BLANKS.match(source, position)):
            position = blanks.end()
        if (token := _TOKEN.match(source, position)) is None:
            return "".join(pieces)
        piece, position = token[0], token.end()
        if _opens(token):
            outer.append(is_verbose)
        elif token.lastgroup == "end" and outer:
            is_verbose = outer.pop()
        if token.lastgroup == "flags":
            is_verbose = "x" in token["on"] or (is_verbose and "x" not in (token["off"] or ""))
            piece = piece[:-1].replace("x", "").removesuffix("-") + piece[-1]
        pieces.append(piece)


def _with_short_literals(tokens: list[re.Match[str]]) -> str:
    """Counts across groups and sets, since the package joins a(?:a)[a] into one literal."""
    pieces, length = [], 0
    for token in tokens:
        if length >= _LITERAL_CHARACTERS and token.lastgroup in ("atom", "set"):
            pieces.append(_ALWAYS)
            length = 0
        length += len(token[0]) if token.lastgroup in ("atom", "fuzzy") else token.lastgroup == "set"
        if length > 3 * _LITERAL_CHARACTERS:
            raise _too_complex("put a backslash before braces that stand for themselves")
        pieces.append(token[0])
    return "".join(pieces)


def _opens(token: re.Match[str]) -> bool:
    return token.lastgroup in ("group", "capture") or (token.lastgroup == "flags" and token[0].endswith(":"))


def _node_count(tokens: list[re.Match[str]], most: int) -> int:
    """Returns about how many nodes the compiled pattern has. Raises InvalidRegularExpression beyond `most`."""
    count = last = set_nodes = 0  # `last`: the nodes of the part to which a count would apply
    starts: list[int] = []  # `count` before each open group
    for token in tokens:
        kind, text = token.lastgroup, token[0]
        if kind == "flags" and ("x" in text or "V1" in text):  # either would change the syntax
            raise InvalidRegularExpression(f"invalid regular expression: invalid flags {text}")
        if kind == "flags" and "f" in token["on"]:
            set_nodes = _FOLDED_SET_NODES
        if _opens(token):
            starts.append(count)
            count += _CAPTURE_NODES if kind == "capture" else _GROUP_NODES
        elif kind == "end" and starts:
            last = count - starts.pop()
        elif kind == "count":
            least = 1 if text[0] == "+" else int((token["least"] or "").lstrip("0")[:10] or 0)
            count += least * last + 2
        elif kind == "fuzzy":  # or else a literal text; a count after it may apply to the part before it
            count, last = count + len(text), last + len(text)
        elif kind not in ("comment", "flags"):
            last = len(text) // 2 + set_nodes if kind == "set" else _GROUP_NODES if text in (r"\R", r"\X") else 1
            count += last
        if count > most:
            raise _too_complex("use smaller counts or fewer groups")
    return count
