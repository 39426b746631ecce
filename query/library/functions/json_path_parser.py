"""Parses paths of SQL/JSON into trees: '$.a[*] ? (@.b > 1)'.

A node is a tuple that begins with its kind:

    ("root",) ("item",) ("last",) ("variable", name) ("constant", value)              $  @  last  $name  "text"
    ("member", base, name) ("members", base) ("below", base, least, most)             .name  .*  .**{least to most}
    ("element", base, ((from, to), ...)) ("elements", base)                           [1, 2 to last]  [*]
    ("filter", base, predicate) ("method", base, name)                                ?(...)  .size()
    ("unary", sign, a) ("binary", sign, a, b)                                         -a  a + b
    ("or", a, b) ("and", a, b) ("not", a) ("compare", sign, a, b) ("exists", a) ("unknown", a)
    ("starts", a, b) ("like", a, pattern, flags)
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable
from functools import lru_cache
from typing import Any, NamedTuple

from phantomdb.query.errors import (
    FeatureNotSupported,
    InvalidTextRepresentation,
    StatementTooComplex,
    SyntaxFailure,
    UntranslatableCharacter,
)
from phantomdb.query.functions.text.pattern_syntax import regular_expression
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values.numbers import read_numeric

Node = tuple[Any, ...]
MAX_LENGTH, MAX_DEPTH = 10_000, 100
_MOST_SIGNS = 16  # more signs in a row become one, so that they do not nest deeply
LAST_LEVEL = 1 << 31  # of .**
METHODS = {"type", "size", "double", "ceiling", "floor", "abs", "keyvalue"}
REGEX_FLAGS = "ismxq"
_TOKEN = pattern(
    r"""(?P<blank>(?:\s|/\*.*?\*/)+)|(?P<text>"(?:[^"\\]|\\.)*")
    |(?P<number>(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?)
    |(?P<sign>\*\*|&&|\|\||==|!=|<>|<=|>=|[?%$.\[\]{}()|&!=<>@\#,*:+/-])|(?P<word>[^\s?%$.\[\]{}()|&!=<>@\#,*:+/"\\-]+)""",
    re.VERBOSE | re.DOTALL,
)
_ESCAPE = pattern(r"(?s)\\(?:x([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|u\{([0-9a-fA-F]{1,6})\}|(.))")
_CONTROLS = {"b": "\b", "f": "\f", "n": "\n", "r": "\r", "t": "\t", "v": "\v"}
_COMPARISONS = {"==": "=", "!=": "<>", "<>": "<>", "<": "<", "<=": "<=", ">": ">", ">=": ">="}
_CONSTANTS = {"true": True, "false": False, "null": None}


class Path(NamedTuple):
    is_strict: bool
    node: Node


@lru_cache(maxsize=500)
def parse(text: str) -> Path:
    """Raises SyntaxFailure if the text is no path, and StatementTooComplex if it is nested too deeply."""
    if len(text) > MAX_LENGTH:
        raise StatementTooComplex(f"a path may have at most {MAX_LENGTH} characters")
    return _Parser(text).path()


def like_regex(text: str, flags: str) -> Callable[[str], object]:
    """Returns the search of like_regex, which gives None without a match. Raises SyntaxFailure for an unknown flag, and
    the errors of regular expressions."""
    if unknown := set(flags) - set(REGEX_FLAGS):
        raise SyntaxFailure(f'unrecognized flag character "{min(unknown)}" in LIKE_REGEX predicate')
    lines = {(False, False): "p", (True, False): "", (False, True): "n", (True, True): "w"}["s" in flags, "m" in flags]
    return regular_expression(text, lines + "".join(flag for flag in flags if flag in "ixq"), is_test=True).search


def _unescaped(escape: re.Match[str]) -> str:
    *numbers, letter = escape.groups("")
    code = int("".join(numbers) or "0", 16)
    if letter in ("u", "x") or code > sys.maxunicode:
        raise SyntaxFailure(f"invalid escape in a path: {escape[0]}")
    return _CONTROLS.get(letter, letter) or chr(code)


class _Parser:
    def __init__(self, text: str) -> None:
        self.text, self.at, self.depth = text, 0, 0
        self.tokens: list[tuple[str, str]] = []
        self.after_blanks: set[int] = set()  # the numbers of the tokens that follow one
        position = 0
        while position < len(text):
            match = _TOKEN.match(text, position)
            if match is None:
                raise SyntaxFailure(f'syntax error in the path "{text}" at "{text[position : position + 20]}"')
            position = match.end()
            if match.lastgroup == "blank":
                self.after_blanks.add(len(self.tokens))
            else:
                self.tokens.append((str(match.lastgroup), match[0]))

    def path(self) -> Path:
        is_strict = self.accept("strict")
        if not is_strict:
            self.accept("lax")
        node = self.either()
        if self.at < len(self.tokens):
            raise self.wrong()
        return Path(is_strict, node)

    # ---------------------------------------------------------------- tokens

    @property
    def next(self) -> str:
        return self.tokens[self.at][1] if self.at < len(self.tokens) else ""

    def wrong(self) -> SyntaxFailure:
        return SyntaxFailure(f'syntax error in the path "{self.text}" at {repr(self.next) if self.next else "its end"}')

    def accept(self, *words: str) -> bool:
        """Steps over `words` if they are the next tokens, in any case, and says whether they were."""
        if [word.lower() for _, word in self.tokens[self.at : self.at + len(words)]] != list(words):
            return False
        self.at += len(words)
        return True

    def require(self, word: str) -> None:
        if not self.accept(word):
            raise self.wrong()

    def take(self, kind: str) -> str:
        if self.at >= len(self.tokens) or self.tokens[self.at][0] != kind:
            raise self.wrong()
        self.at += 1
        return self.tokens[self.at - 1][1]

    def string(self) -> str:
        text = _ESCAPE.sub(_unescaped, self.take("text")[1:-1])
        if "\0" in text:
            raise UntranslatableCharacter("unsupported Unicode escape sequence: \\u0000 cannot be converted to text")
        try:
            return text.encode("utf-16", "surrogatepass").decode("utf-16")  # joins the pairs of surrogates
        except UnicodeDecodeError:
            raise InvalidTextRepresentation("invalid input syntax for type jsonpath: unpaired surrogate") from None

    # ---------------------------------------------------------------- operators, the loosest first

    def either(self) -> Node:
        self.depth += 1
        if self.depth > MAX_DEPTH:
            raise StatementTooComplex("the path is nested too deeply")
        node = self.both()
        while self.accept("||"):
            node = "or", node, self.both()
        self.depth -= 1
        return node

    def both(self) -> Node:
        node = self.comparison()
        while self.accept("&&"):
            node = "and", node, self.comparison()
        return node

    def comparison(self) -> Node:
        if self.accept("!"):
            return "not", self.comparison()
        node = self.sum()
        if self.next in _COMPARISONS:
            sign = _COMPARISONS[self.take("sign")]
            return "compare", sign, node, self.sum()
        if self.accept("starts", "with"):
            return "starts", node, self.primary()
        if self.accept("like_regex"):
            regex, flags = self.string(), self.string() if self.accept("flag") else ""
            like_regex(regex, flags)  # raises now, whatever the documents are
            return "like", node, regex, flags
        return ("unknown", node) if self.accept("is", "unknown") else node

    def sum(self) -> Node:
        node = self.product()
        while self.next in ("+", "-"):
            node = "binary", self.take("sign"), node, self.product()
        return node

    def product(self) -> Node:
        node = self.signed()
        while self.next in ("*", "/", "%"):
            node = "binary", self.take("sign"), node, self.signed()
        return node

    def signed(self) -> Node:
        signs = []
        while self.next in ("+", "-"):
            signs.append(self.take("sign"))
        node = self.steps(self.primary())
        if len(signs) > _MOST_SIGNS:
            signs = ["-" if signs.count("-") % 2 else "+"]
        for sign in reversed(signs):
            node = "unary", sign, node
        return node

    def primary(self) -> Node:
        if self.accept("("):
            node = self.either()
            self.require(")")
            return node
        if self.accept("exists", "("):
            node = self.either()
            self.require(")")
            return "exists", node
        if self.accept("$"):
            kind = self.tokens[self.at][0] if self.at < len(self.tokens) else ""
            if kind == "text":
                return "variable", self.string()
            is_keyword = self.at in self.after_blanks and self.next.lower() in ("is", "starts", "like_regex", "to")
            return ("variable", self.take("word")) if kind == "word" and not is_keyword else ("root",)
        if self.accept("@"):
            return ("item",)
        if self.accept("last"):
            return ("last",)
        kind, word = self.tokens[self.at] if self.at < len(self.tokens) else ("", "")
        if kind == "text":
            return "constant", self.string()
        if kind == "number":
            self.at += 1
            return "constant", int(word) if word.isdecimal() else read_numeric(word)
        if word in _CONSTANTS:
            self.at += 1
            return "constant", _CONSTANTS[word]
        raise self.wrong()

    # ---------------------------------------------------------------- steps

    def steps(self, node: Node) -> Node:
        while True:
            if self.accept("."):
                node = self.member(node)
            elif self.accept("["):
                node = self.subscript(node)
            elif self.accept("?"):
                self.require("(")
                node = "filter", node, self.either()
                self.require(")")
            else:
                return node

    def member(self, base: Node) -> Node:
        if self.accept("*"):
            return "members", base
        if self.accept("**"):
            least, most = 0, LAST_LEVEL
            if self.accept("{"):
                least = most = self.level()
                if self.accept("to"):
                    most = self.level()
                self.require("}")
            return "below", base, least, most
        if self.at < len(self.tokens) and self.tokens[self.at][0] == "text":
            return "member", base, self.string()
        name = self.take("word")
        if name.lower() == "datetime" and self.accept("("):
            raise FeatureNotSupported("datetime() in a path is not supported; cast the text that the path finds")
        if name.lower() in METHODS and self.accept("(", ")"):
            return "method", base, name.lower()
        return "member", base, name

    def level(self) -> int:
        if self.next.isdecimal():
            return int(self.take("number"))
        self.require("last")
        return LAST_LEVEL

    def subscript(self, base: Node) -> Node:
        if self.accept("*", "]"):
            return "elements", base
        ranges = []
        while True:
            start = self.sum()
            ranges.append((start, self.sum() if self.accept("to") else start))
            if self.accept("]"):
                return "element", base, tuple(ranges)
            self.require(",")
