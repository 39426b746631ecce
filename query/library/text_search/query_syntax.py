"""Reads a tsquery from a text, in each of the four syntaxes.

    tsquery, to_tsquery     tea & !(cup:* | pot:AB) <-> lid
    plainto_tsquery         all of these words
    phraseto_tsquery        these words in this order
    websearch_to_tsquery    tea "green leaves" or coffee -milk         no text is an error

All but the type's own syntax pass their words through a configuration. A stop word is taken out of the query, and the
phrases around it grow by its position.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from phantomdb.query import context
from phantomdb.query.errors import SyntaxFailure
from phantomdb.query.library.text_search.configurations import Configuration
from phantomdb.query.library.text_search.queries import (
    AND,
    DISTANCE_MAX,
    NOT,
    OR,
    PHRASE,
    PRIORITIES,
    Item,
    Operand,
    Operator,
    phrase,
    stored,
)
from phantomdb.query.library.text_search.vectors import QUOTED, bounded_number, unescaped, weight_named

_OPERAND = re.compile(rf"\s*+(?:([!(])|(?:{QUOTED}|(?!')((?:[^\s\\:!&|()<]++|\\.)++))(?::([a-dA-D*]*+))?)", re.DOTALL)
_OPERATOR = re.compile(r"\s*+(?:([&|)])|<(-|[0-9]++)>(?=.)|\Z)", re.DOTALL)
_WEB_OPERAND = re.compile(r'[\s!&|()<]*+(?:(-)|"([^"]*+)"?|(.[^\s!&|()<":]*+)|)', re.DOTALL)
_WEB_OPERATOR = re.compile(r"[\s!&|()<]*+(?:([oO][rR](?![-\w])(?=.\s*+\S))|(\Z)|)", re.DOTALL)
_OPERATORS = {"!": Operator(NOT), "&": Operator(AND), "|": Operator(OR)}
_CHECKED_TOKENS = 1024  # between two calls of the check that cancels a statement


class _RawOperand(NamedTuple):
    text: str
    weights: int = 0
    is_prefix: bool = False


_Token = _RawOperand | Operator | str  # or a parenthesis


def _tokens(text: str) -> Iterator[_Token]:
    """Raises SyntaxFailure."""
    at = depth = 0
    expects_operand = bool(text.strip())
    while depth >= 0 and (match := (_OPERAND if expects_operand else _OPERATOR).match(text, at)):
        at = match.end()
        if sign := match[1]:
            yield _OPERATORS.get(sign, sign)
            depth += (sign == "(") - (sign == ")")
            expects_operand = sign != ")"
        elif expects_operand:
            marks = match[4] or ""
            weights = sum({1 << weight_named(letter) for letter in marks if letter != "*"})
            yield _RawOperand(unescaped(match[2], match[3]), weights, "*" in marks)
            expects_operand = False
        elif match[2]:
            yield phrase(1 if match[2] == "-" else bounded_number(match[2], DISTANCE_MAX + 1))
            expects_operand = True
        elif depth:
            break
        else:
            return
    if expects_operand and not text[at:].strip():
        raise SyntaxFailure(f'no operand in tsquery: "{text}"')
    raise SyntaxFailure(
        f'syntax error in tsquery: "{text}"; join words with &, | or <->, or give any text to websearch_to_tsquery()'
    )


def _web_tokens(text: str) -> Iterator[_Token]:
    at = 0
    while match := _WEB_OPERAND.match(text, at):
        at = match.end()
        if match[1]:
            yield Operator(NOT)
            continue
        yield _RawOperand(match[2] or match[3] or "")
        if (match := _WEB_OPERATOR.match(text, at)) is None or match[2] is not None:
            return
        at = match.end()
        yield Operator(OR if match[1] else AND)


def _in_postfix(tokens: Iterable[_Token]) -> Iterator[_RawOperand | Operator]:
    levels: list[list[Operator]] = [[]]  # the operators that wait, in each open parenthesis
    for count, token in enumerate(tokens, 1):
        if count % _CHECKED_TOKENS == 0:
            context.current().check()
        waiting = levels[-1]
        if isinstance(token, _RawOperand):
            yield token
        elif isinstance(token, Operator):
            while waiting and token.kind != NOT and PRIORITIES[waiting[-1].kind] >= PRIORITIES[token.kind]:
                yield waiting.pop()
            waiting.append(token)
        elif token == "(":
            levels.append([])
        elif len(levels) > 1:
            yield from reversed(levels.pop())
    yield from reversed(levels[0])


class _Part(NamedTuple):
    """A part of a query, and the positions that stop words have taken at its ends. One that has only stop words has
    their number at both ends."""

    has_terms: bool
    before: int = 0
    after: int = 0


def _applied(operator: Operator, left: _Part, right: _Part, found: list[Item]) -> _Part:
    """Adds a binary operator to `found`, unless an operand has only stop words."""
    if operator.kind != PHRASE:
        if left.has_terms and right.has_terms:
            found.append(operator)
            return _Part(True)
        return max(left, right)
    gap = left.after + operator.distance + right.before
    if left.has_terms and right.has_terms:
        found.append(Operator(PHRASE, gap))
    return _Part(
        left.has_terms or right.has_terms,
        left.before if left.has_terms else gap,
        right.after if right.has_terms else gap,
    )


def _query(tokens: Iterable[_Token], items_of: Callable[[_RawOperand], list[Item]]) -> bytes:
    found: list[Item] = []
    parts: list[_Part] = []
    for token in _in_postfix(tokens):
        if isinstance(token, _RawOperand):
            found += (listed := items_of(token))
            parts.append(_Part(bool(listed)))
        elif token.kind != NOT:
            parts[-2:] = [_applied(token, parts[-2], parts[-1], found)]
        elif parts[-1].has_terms:
            found.append(token)
    return stored(found)


def _words(configuration: Configuration, operand: _RawOperand, kind: int = PHRASE) -> list[Item]:
    """The lexemes of an operand, joined by one kind of operator."""
    found: list[Item] = []
    previous = 0
    for count, (lexeme, position) in enumerate(configuration.lexemes(operand.text), 1):
        if count % _CHECKED_TOKENS == 0:
            context.current().check()
        found.append(Operand(lexeme, operand.weights, operand.is_prefix))
        if previous:
            found.append(Operator(kind, position - previous if kind == PHRASE else 0))
        previous = position
    return found


def parse(text: str) -> bytes:
    """Returns the query whose lexemes are the words as they are written. Raises SyntaxFailure."""
    return _query(_tokens(text), lambda operand: [Operand(operand.text.encode(), operand.weights, operand.is_prefix)])


def to_tsquery(configuration: Configuration, text: str) -> bytes:
    return _query(_tokens(text), lambda operand: _words(configuration, operand))


def plainto_tsquery(configuration: Configuration, text: str) -> bytes:
    return stored(_words(configuration, _RawOperand(text), AND))


def phraseto_tsquery(configuration: Configuration, text: str) -> bytes:
    return stored(_words(configuration, _RawOperand(text)))


def websearch_to_tsquery(configuration: Configuration, text: str) -> bytes:
    return _query(_web_tokens(text), lambda operand: _words(configuration, operand))
