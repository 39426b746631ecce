"""Statements without their values: equal for runs that differ only in these, and fit for a log.

A text may be cut off or wrong, so no parser reads it, and a quotation that does not end takes all the rest.
"""

from __future__ import annotations

import re

import mmh3

_NUMBER = r"(?<![\w$])\.?\d(?:[eE][+-]|[\w.])*"
# Names, punctuation and single blanks. They are matched in runs, since each match costs a call.
_KEPT = r"""(?:[A-Za-z_](?<!\w.)\w*(?![\w'&])|[ ](?![\s/-])|[(),=<>*:]|\.(?!\d)|"[^"]*")+"""
_TOKENS = {
    "sql": re.compile(
        rf"""
        (?P<kept>{_KEPT}) | (?P<blank>(?:\s|--[^\n]*|/\*.*?(?:\*/|\Z))+)
        | (?<!\w)[eE]'(?:[^'\\]|\\.?|'')*(?:'|\Z) | (?:(?<!\w)(?:[bBnNxX]|[uU]&))?'(?:[^']|'')*(?:'|\Z)
        | (?<![\w$])\$(?P<tag>(?:[^\W\d]\w*)?)\$.*?(?:\$(?P=tag)\$|\Z) | (?<![\w$])\$\d+ | \? | {_NUMBER}""",
        re.VERBOSE | re.DOTALL,
    ),
    "graphql": re.compile(
        rf"""
        (?P<blank>(?:\s|\#[^\n]*)+) | "{{3}}(?:\\"{{3}}|.)*?(?:"{{3}}|\Z) | "(?:[^"\\]|\\.?)*(?:"|\Z) | {_NUMBER}""",
        re.VERBOSE | re.DOTALL,
    ),
}
_VALUE = "\0"
_QUOTED_NAME = re.compile(r'"[^"]*"')
_SIGN = re.compile(r"([=<>(\[,] ?)-(?=\0)")
_LIST = re.compile(r"(\bIN ?\(\0)(?: ?, ?\0)+", re.IGNORECASE)
_ROWS = re.compile(r"(\(\0(?: ?, ?\0)*\))(?: ?, ?\1)+")
_TRACE_PARENT = re.compile(r"[0-9a-f]{2}-([0-9a-f]{32})-")
_RIGHTS = re.compile(
    r"GRANT|REVOKE|(CREATE|ALTER|DROP) (ROLE|USER|GROUP|POLICY|OWNED|DEFAULT PRIVILEGES)\b"
    r"|ALTER TABLE .* ROW LEVEL SECURITY",
    re.IGNORECASE,
)


def normalized(language: str, text: str) -> str:
    """Constants and parameters become $1, $2, ...; of a list of them after IN, and of rows, only the first stays."""
    text = printable(text)
    if (tokens := _TOKENS.get(language)) is None:
        return text
    text = tokens.sub(
        lambda token: " " if token.lastgroup == "blank" else token[0] if token.lastgroup == "kept" else _VALUE, text
    )
    if "-" + _VALUE in text:
        text = _SIGN.sub(r"\1", text)
    if "(" + _VALUE in text:
        text = _ROWS.sub(r"\1", _LIST.sub(r"\1", text))
    first, *others = text.split(_VALUE)
    return (first + "".join([f"${number}{rest}" for number, rest in enumerate(others, 1)])).strip(" ;")


def without_quoted_names(text: str) -> str:
    """For SQL that names an unknown column, which is what becomes of a value that is put in double quotes."""
    return _QUOTED_NAME.sub("?", normalized("sql", text))


def query_id(text: str) -> int:
    """Returns the id of a normalized text, which is the same on every node."""
    return mmh3.hash64(text.encode())[0]


def printable(text: str) -> str:
    """Replaces the characters that no text value can hold, and that a refused statement may have."""
    return text.encode(errors="replace").decode().replace("\0", "?")


def changes_rights(text: str) -> bool:
    return _RIGHTS.match(text) is not None


def ends_transaction(text: str) -> bool:
    return re.fullmatch(r"(?i)\s*(commit|end|rollback|abort)\b[\w\s]*+;?\s*", text) is not None


def trace_id(trace_parent: str) -> str:
    """Returns the trace id in a `traceparent` header, or an empty text if the header is malformed."""
    return found[1] if (found := _TRACE_PARENT.match(trace_parent)) else ""
