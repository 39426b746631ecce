"""Translates the patterns of SQL into Python's regular expressions, each once.

    like_pattern('a%')              LIKE: a pattern of Python's `re`
    similar_pattern('(a|b)%')       SIMILAR TO: an Expression, whose matches can be stopped (expressions.py)
    regular_expression('^a+$')      ~ and regexp_...(): an Expression, too

The syntax is PostgreSQL's: bracket classes, \\m, \\y and the other escapes, flags. Of the matches at one place POSIX
takes the longest, and Python the first alternative that fits: see _may_take_longest(), and greediness.py.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from operator import eq

from phantomdb.core._ext.support import require_thread
from phantomdb.query._ext.values.kernels import apply_folded, folded, has_end, has_part
from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidEscapeSequence,
    InvalidParameterValue,
    InvalidRegularExpression,
)
from phantomdb.query.functions.text.expressions import Expression
from phantomdb.query.functions.text.greediness import extent_and_division, is_lazy, preferring
from phantomdb.query.functions.text.pattern_cache import cached
from phantomdb.query.functions.text.pattern_limits import require_short

# -------------------------------------------------------------------- LIKE

LINEAR_PATTERN = 64  # characters; a match may compare each of them with each of the text


@cached
def like_test(pattern: str, escape: str, is_case_blind: bool) -> Callable[[str], object]:
    """Compiles a pattern of LIKE to a function whose result is true for the texts that match. Raises
    InvalidEscapeSequence if the pattern ends with its escape character, or that is more than one character."""
    if len(escape) > 1:
        raise InvalidEscapeSequence("invalid escape string: it must be empty or one character")
    parts, letters = [list[str | None]()], iter(pattern)  # the characters between the % signs; None: any
    fold = folded if is_case_blind else str
    for letter in letters:
        if letter == escape:
            kept = next(letters, None)
            if kept is None:
                raise InvalidEscapeSequence("LIKE pattern must not end with escape character")
            parts[-1].append(fold(kept))
        elif letter == "%":
            parts.append([])
        else:
            parts[-1].append(None if letter == "_" else fold(letter))
    test = _plain_test(parts) or _general_test(parts, pattern)
    return partial(apply_folded, test) if is_case_blind else test


def _plain_test(parts: list[list[str | None]]) -> Callable[[str], bool] | None:
    """The test for the usual patterns, which need no regular expression. That takes many times as long."""
    match [None if None in part else "".join(filter(None, part)) for part in parts]:
        case [str(whole)]:
            return partial(eq, whole)
        case [str(start), ""]:
            return partial(has_end, -1, start)
        case ["", str(end)]:
            return partial(has_end, 1, end)
        case ["", str(inner), ""]:
            return partial(has_part, inner)
    return None


def _general_test(parts: list[list[str | None]], pattern: str) -> Callable[[str], object]:
    """A long pattern has a time limit, and lets other threads run."""

    def compiled(source: str) -> re.Pattern[str] | Expression:
        is_long = len(pattern) > LINEAR_PATTERN
        return Expression(source, re.DOTALL, pattern) if is_long else re.compile(source, re.DOTALL)

    first, *others = ["".join(["." if letter is None else re.escape(letter) for letter in part]) for part in parts]
    if len(others) == 2 and not first and not others[1]:
        return compiled(others[0]).search
    # If the first position of a part does not lead to a match, no later one does. Atomic groups say so, which keeps a
    # failing match from trying them all.
    rest = "".join(f"(?>.*?{part})" for part in others[:-1] if part) + ".*" + others[-1] if others else ""
    return compiled(first + rest).fullmatch


# -------------------------------------------------------------------- SIMILAR TO

_UNCHANGED_IN_SIMILAR = set("|*+?)")
_MIDDLE_START, _MIDDLE_END = "){1,1}?(", "){1,1}(?:"


@cached
def similar_pattern(pattern: str, escape: str | None = "\\") -> Expression:
    """The expression must match the whole text."""
    return Expression(f"(?:{''.join(_similar_pieces(pattern, escape))})", re.DOTALL, pattern)


@cached
def similar_substring(pattern: str, escape: str | None) -> Expression:
    """The expression to search with for substring(). Of the three parts between escape and quote, the first matches as
    little as it can, and then the middle one, which is the only group, as much."""
    similar_pattern(pattern, escape)  # for its errors
    pieces = _similar_pieces(pattern, escape)
    start = pieces.index(_MIDDLE_START) if _MIDDLE_START in pieces else -1
    end = pieces.index(_MIDDLE_END) if _MIDDLE_END in pieces else len(pieces)
    first = preferring(pieces[: max(start, 0)], shortest=True)
    middle, last = preferring(pieces[start + 1 : end], shortest=False), "".join(pieces[end + 1 :])
    if not (last and _may_take_longest(middle)):
        return Expression(rf"\A(?:{first})({middle})(?:{last})\Z", re.DOTALL, pattern)
    source = rf"\A(?>(?:{first})(?=(?:{middle})(?:{last})\Z))({middle})(?=(?:{last})\Z)"
    return Expression(source, re.DOTALL, pattern, takes_longest=True)


def _similar_pieces(pattern: str, escape: str | None) -> list[str]:
    if escape is not None and len(escape) > 1:
        raise InvalidEscapeSequence("invalid escape string: it must be empty or one character")
    require_short(pattern)
    pieces: list[str] = []
    position, separators = 0, 0
    while position < len(pattern):
        letter = pattern[position]
        position += 1
        if letter == escape:
            if position == len(pattern):
                raise InvalidEscapeSequence("pattern must not end with escape character")
            kept = pattern[position]
            position += 1
            if kept == '"':
                separators += 1
                if separators > 2:
                    raise InvalidRegularExpression("an SQL regular expression has at most two separators")
                pieces.append(_MIDDLE_START if separators == 1 else _MIDDLE_END)
            else:
                pieces.append(_ESCAPES.get(kept) or re.escape(kept))  # \\m is the start of a word
        elif letter == "[":
            bracket, position = _bracket(pattern, position, escape)
            pieces.append(bracket)
        elif letter == "(":
            pieces.append("(?:")
        elif letter in "%_":
            pieces += ".*" if letter == "%" else "."
        elif letter == "?" and pieces and pieces[-1][0] in "*+?{":
            pieces[-1] += letter
        elif letter == "{" and (count := re.compile(r"[0-9]*,[0-9]*\}|[0-9]+\}").match(pattern, position)):
            pieces.append(letter + count[0])
            position = count.end()
        else:
            pieces.append(letter if letter in _UNCHANGED_IN_SIMILAR else re.escape(letter))
    return pieces


# -------------------------------------------------------------------- regular expressions

_CLASSES = {
    "alpha": "^\\W\\d_",
    "digit": "\\d",
    "alnum": "^\\W_",
    "space": "\\s",
    "word": "\\w",
    "upper": "A-Z",
    "lower": "a-z",
    "punct": "!-/:-@\\[-`{-~",
    "blank": " \\t",
    "cntrl": "\\x00-\\x1f\\x7f",
    "xdigit": "0-9A-Fa-f",
    "graph": "!-~",
    "print": " -~",
    "ascii": "\\x00-\\x7f",
}
# Python can write these classes only as a negated set; beside other members of a bracket they are ranges
_MIXED = {
    "alpha": "A-Za-z\u00aa-\u02af\u0370-\u1fff\u2c00-\ud7ff\uf900-\ufdff",
    "alnum": "0-9A-Za-z\u00aa-\u02af\u0370-\u1fff\u2c00-\ud7ff\uf900-\ufdff",
}
_ESCAPES = {
    "m": r"\b(?=\w)",
    "M": r"\b(?<=\w)",
    "y": r"\b",
    "Y": r"\B",
    "A": r"\A",
    "Z": r"\Z",
    "a": r"\x07",
    "b": r"\x08",
    "B": r"\\",
    "e": r"\x1b",
    "f": r"\f",
    "n": r"\n",
    "r": r"\r",
    "t": r"\t",
    "v": r"\v",
    "d": r"\d",
    "D": r"\D",
    "s": r"\s",
    "S": r"\S",
    "w": r"\w",
    "W": r"\W",
    "0": r"\x00",
}


@cached
def regular_expression(pattern: str, flags: str = "", *, is_test: bool = False) -> Expression:
    """Compiles a regular expression in PostgreSQL's syntax. `is_test`: it only matters whether there is a match.

    Flags: i ignores case; n (or m) is newline-sensitive, p and w partly so; x allows blanks and comments; q takes
    the pattern as plain text; c, s and t are the defaults; callers handle g.

    InvalidParameterValue: the flag is unknown. InvalidRegularExpression: the pattern is not valid.
    """
    require_thread()
    require_short(pattern)
    if pattern.startswith("***="):
        pattern, flags = pattern[4:], flags + "q"
    elif pattern.startswith("***:"):
        pattern = pattern[4:]
    if (match := re.match(r"\(\?([a-z]+)\)", pattern)) and "q" not in flags:
        flags, pattern = flags + match.group(1), pattern[match.end() :]
    options, is_line_sensitive, is_literal = re.DOTALL, False, False
    for flag in flags:
        match flag:
            case "i":
                options |= re.IGNORECASE
            case "c":
                options &= ~re.IGNORECASE
            case "n" | "m":
                options, is_line_sensitive = options & ~re.DOTALL, True
            case "p":
                options, is_line_sensitive = options & ~re.DOTALL, False
            case "w":
                options, is_line_sensitive = options | re.DOTALL, True
            case "s":
                options, is_line_sensitive = options | re.DOTALL, False
            case "x":
                options |= re.VERBOSE
            case "q":
                is_literal = True
            case "t" | "g":
                pass
            case "b" | "e":
                raise FeatureNotSupported(f'regular expressions of the kind "{flag}" are not supported')
            case _:
                raise InvalidParameterValue(f'invalid regular expression option: "{flag}"')
    if is_literal:
        return Expression(re.escape(pattern), options & ~re.VERBOSE, pattern)
    pieces = _translate(pattern, is_line_sensitive, bool(options & re.DOTALL), bool(options & re.VERBOSE))
    source = "".join(pieces)
    as_written = Expression(source, options, pattern, takes_longest=not is_test and _may_take_longest(source))
    if is_test or not ("|" in pieces or any(map(is_lazy, pieces))):
        return as_written
    extent, division = extent_and_division(pieces)
    if extent == division == source:
        return as_written
    return Expression(extent, options, pattern, takes_longest=_may_take_longest(extent), division=division)


def _may_take_longest(source: str) -> bool:
    """Whether it pays to try all ways to match: the pattern has alternatives or an optional group. Not with a lazy
    quantifier, which asks for less, nor with a repeated group, whose ways can be exponentially many."""
    operators = re.sub(r"\\.|\[(?:\\.|[^\\\]])*+\]?|(?<=\()\?", "x", source, flags=re.DOTALL)
    return bool(re.search(r"\||\)\?", operators)) and not re.search(r"[*+?}]\?|\)[*+{]", operators)


_LINE_START, _LINE_END = r"(?m:^)", r"(?m:$)"


def _translate(pattern: str, is_line_sensitive: bool, dot_is_all: bool, is_spaced: bool) -> list[str]:
    """The pattern in Python's syntax, piece by piece. `is_spaced`: blanks and comments are left out."""
    pieces: list[str] = []
    position, after_quantifier = 0, False
    while position < len(pattern):
        letter = pattern[position]
        position += 1
        if is_spaced and (letter.isspace() or letter == "#"):
            if letter == "#":
                position = pattern.find("\n", position) + 1 or len(pattern)
            continue
        is_quantifier = letter in "*+?" or (letter == "{" and pattern[position : position + 1].isdigit())
        if is_quantifier and (after_quantifier or pieces[-1:] in ([_LINE_START], [_LINE_END], [r"\A"], [r"\Z"])):
            raise InvalidRegularExpression("invalid regular expression: quantifier operand invalid")
        after_quantifier = is_quantifier
        if letter == "\\":
            piece, position = _escape(pattern, position)
        elif letter == "[":
            if pattern.startswith(("[:<:]]", "[:>:]]"), position):
                piece = _ESCAPES["m" if pattern[position + 2] == "<" else "M"]
                position += 6
            else:
                piece, position = _bracket(pattern, position, "\\", excludes_newline=not dot_is_all)
        elif letter == "^":
            piece = _LINE_START if is_line_sensitive else r"\A"
        elif letter == "$":
            piece = _LINE_END if is_line_sensitive else r"\Z"
        elif letter == "(" and pattern.startswith("?", position):
            match = re.compile(r"\?(?::|=|!|<=|<!|#[^)]*)").match(pattern, position)
            if match is None:
                raise InvalidRegularExpression("invalid regular expression: quantifier operand invalid")
            piece, position = "(" + match.group(), match.end()
        elif is_quantifier:
            end = pattern.find("}", position) + 1 if letter == "{" else position
            if letter == "{" and not re.fullmatch(r"\d+(,\d*)?\}", pattern[position:end]):
                raise InvalidRegularExpression("invalid regular expression: invalid repetition count(s)")
            end += pattern.startswith("?", end)
            piece, position = pattern[position - 1 : end], end
        elif letter == "{":
            piece = r"\{"
        else:
            piece = letter
        pieces.append(piece)
    return pieces


def _escape(pattern: str, position: int) -> tuple[str, int]:
    """Translates the escape whose backslash is at `position` - 1; returns its translation and end."""
    if position == len(pattern):
        raise InvalidRegularExpression("invalid regular expression: invalid escape \\ sequence")
    letter = pattern[position]
    if "1" <= letter <= "9":
        match = re.compile(r"\d{1,2}", re.ASCII).match(pattern, position)
        assert match is not None
        return f"(?:\\{match.group()})", match.end()
    if hexadecimal := re.compile(r"x[0-9a-fA-F]+|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}").match(pattern, position):
        code = int(hexadecimal.group()[1:], 16)
        if code > 0x10FFFF:
            raise InvalidRegularExpression("invalid regular expression: invalid escape \\ sequence")
        return re.escape(chr(code)), hexadecimal.end()
    if letter == "c" and position + 1 < len(pattern):
        return re.escape(chr(ord(pattern[position + 1]) & 31)), position + 2
    if letter in _ESCAPES:
        return _ESCAPES[letter], position + 1
    if letter.isalnum():
        raise InvalidRegularExpression("invalid regular expression: invalid escape \\ sequence")
    return re.escape(letter), position + 1


def _bracket(pattern: str, position: int, escape: str | None, excludes_newline: bool = False) -> tuple[str, int]:
    """Translates the bracket expression whose [ is at `position` - 1; returns its translation and end."""
    start, members = position, []
    negated = pattern.startswith("^", position)
    position += negated
    first, classes = True, []
    while True:
        if position >= len(pattern):
            raise InvalidRegularExpression("invalid regular expression: brackets [] not balanced")
        letter = pattern[position]
        if letter == "]" and not first:
            break
        first = False
        if named := re.compile(r"\[([:.=])(.{1,64}?)\1\]").match(pattern, position):
            kind, name = named.groups()
            if kind == ":":
                if name not in _CLASSES:
                    raise InvalidRegularExpression("invalid regular expression: invalid character class")
                classes.append(name)
            elif len(name) == 1:
                members.append(re.escape(name))
            else:
                raise InvalidRegularExpression("invalid regular expression: invalid collating element")
            position = named.end()
        elif letter == escape and escape == "\\":
            piece, position = _escape(pattern, position + 1)
            members.append(piece)
        elif letter == escape:
            members.append(re.escape(pattern[position + 1 : position + 2]))
            position += 2
        else:
            # a hyphen between two letters is a range in both syntaxes
            members.append("-" if letter == "-" else re.escape(letter))
            position += 1
    if len(classes) == 1 and not members and _CLASSES[classes[0]].startswith("^"):
        body = _CLASSES[classes[0]]
        return (f"[{body[1:]}]" if negated else f"[{body}]"), position + 1
    body = "".join(_MIXED.get(name, _CLASSES[name]) for name in classes) + "".join(members)
    if not body:
        raise InvalidRegularExpression(f"invalid regular expression: empty brackets at {start}")
    newline = "\\n" if negated and excludes_newline else ""
    return f"[{'^' * negated}{body}{newline}]", position + 1
