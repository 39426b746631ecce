"""Converts lenient JSON, as people write it and other languages print it, to strict JSON.

    // stock                                       \n
    [{id: 1, 'size': NaN, "sold": True}, ]         [{"id": 1, "size": null, "sold": true} ]

Only text that failed to parse comes here. Line numbers are preserved for error messages.
"""

from __future__ import annotations

import re

_TEXT = r'"(?:[^"\\]|\\.)*+"'
_PART = re.compile(
    rf"""(?P<text>{_TEXT}|'(?:[^'\\]|\\.)*+'|“[^”]*+”)
    |["'“].*  # a quote that is never closed; the rest is left as it is
    |(?P<comment>//[^\n]*+|/\*(?:.*?\*/|.*)|\#[^\n]*+|^```[^\n]*+)
    |\d[\w.+-]*+
    |(?P<name>-?[^\W\d][\w$]*+)(?P<colon>\s*+:)?""",
    re.VERBOSE | re.DOTALL | re.MULTILINE,
)
_LAST_COMMA = re.compile(rf'({_TEXT}|".*)|,(?=\s*+[\]}}])', re.DOTALL)
_ASSIGNMENT = re.compile(r"\s*(?:(?:var|let|const)\s+)?[\w$.]+\s*=(?=\s*[\[{])|\s*export\s+default\b")
_ESCAPE = re.compile(r'\\x([0-9a-fA-F]{2})|\\(.)|(["\n\r\t])', re.DOTALL)
_BARE = {'"': '\\"', "\n": "\\n", "\r": "\\r", "\t": "\\t"}
_JSON_ESCAPES = '"\\/bfnrtu'
_WORDS = {
    "None": "null",
    "undefined": "null",
    "NaN": "null",
    "nan": "null",
    "True": "true",
    "False": "false",
    "Infinity": '"Infinity"',
    "-Infinity": '"-Infinity"',
    "inf": '"Infinity"',
    "-inf": '"-Infinity"',
}


def strict(text: str) -> str:
    """Rewrites a text as strict JSON. Other errors are left for the parser to report."""
    assignment = _ASSIGNMENT.match(text)
    text = text if assignment is None else "\n" * assignment[0].count("\n") + text[assignment.end() :]
    return _LAST_COMMA.sub(lambda part: part[1] or "", _PART.sub(_strict_part, text))


def _strict_part(part: re.Match[str]) -> str:
    if text := part["text"]:
        is_strict = text[0] == '"' and "\\" not in text and text.isprintable()
        return text if is_strict else f'"{_ESCAPE.sub(_strict_escape, text[1:-1])}"'
    if part["comment"]:
        return "\n" * part["comment"].count("\n")
    if part["colon"]:
        return f'"{part["name"]}"{part["colon"]}'
    return _WORDS.get(part["name"], part["name"]) if part["name"] else part[0]


def _strict_escape(match: re.Match[str]) -> str:
    code, escaped, bare = match.groups()
    if code:
        return f"\\u00{code}"
    if bare:
        return _BARE[bare]
    return f"\\{escaped}" if escaped in _JSON_ESCAPES else str(escaped)
