"""The parts of SQLite's CREATE statements that its pragmas do not tell, and its expressions in our SQL."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from phantomdb.query.functions.text.quoting import quote_ident
from phantomdb.query.values import BOOL, TEXT, TIMESTAMPTZ, Type

_TOKEN = re.compile(
    r"""--[^\n]*|/\*.*?(?:\*/|\Z)|([xX]?'(?:[^']|'')*'|"(?:[^"]|"")*"|`(?:[^`]|``)*`|\[[^\]]*\]"""
    r"""|0[xX]\w+|(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?|[\w$]+|->>|[<>=!]=|<>|\|\||<<|>>|->|\S)""",
    re.DOTALL,
)
_WORDS = {"==": "=", "LIKE": "ILIKE", "IFNULL": "coalesce", "INSTR": "strpos"}  # SQLite's LIKE ignores case
_NOW = "(now() AT TIME ZONE 'UTC')"
# The spellings of the current time, and how each is written into a column of text.
_CURRENT_TIMES = {
    "CURRENT_TIMESTAMP": "YYYY-MM-DD HH24:MI:SS",
    "DATETIME('NOW')": "YYYY-MM-DD HH24:MI:SS",
    "CURRENT_DATE": "YYYY-MM-DD",
    "DATE('NOW')": "YYYY-MM-DD",
    "CURRENT_TIME": "HH24:MI:SS",
    "TIME('NOW')": "HH24:MI:SS",
    "STRFTIME('%Y-%M-%D %H:%M:%F','NOW')": "YYYY-MM-DD HH24:MI:SS.MS",
    "STRFTIME('%Y-%M-%DT%H:%M:%FZ','NOW')": 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"',
}
_SECONDS = ("UNIXEPOCH()", "UNIXEPOCH('NOW')", "STRFTIME('%S','NOW')", "CAST(STRFTIME('%S','NOW')ASINTEGER)")
_TRUTH = {"0": "false", "1": "true"}
Tokens = Sequence[str]


def tokens_of(text: str) -> list[str]:
    """Without comments."""
    return [token for token in _TOKEN.findall(text) if token]


def name_of(token: str) -> str:
    if token[0] in "\"`'":
        return token[1:-1].replace(token[0] * 2, token[0])
    return token[1:-1] if token[0] == "[" else token


def group_at(tokens: Tokens, start: int) -> Tokens:
    """What stands between the parenthesis at `start` and its partner."""
    depth = 0
    for at in range(start, len(tokens)):
        depth += {"(": 1, ")": -1}.get(tokens[at], 0)
        if not depth:
            return tokens[start + 1 : at]
    return tokens[start + 1 :]


def items_of(tokens: Tokens) -> Iterator[Tokens]:
    """The items between the commas of the first parentheses."""
    inner, depth, start = group_at(tokens, tokens.index("(")) if "(" in tokens else (), 0, 0
    for at, token in enumerate([*inner, ","]):
        depth += {"(": 1, ")": -1}.get(token, 0)
        if token == "," and not depth:
            yield inner[start:at]
            start = at + 1


def words_of(tokens: Tokens) -> str:
    """Returns the unquoted tokens in capitals and between blanks, to be searched for keywords."""
    return " " + " ".join(token.upper() for token in tokens if token[0] not in "'\"`[") + " "


def expression(tokens: Tokens, columns: Mapping[str, tuple[str, Type]]) -> str:
    """Translates an expression of SQLite into our SQL. `columns`: our name and type by SQLite's name in lower case.
    What we do not have is left for the parser to refuse."""
    parts: list[str] = []
    is_truth = False  # numbers here are compared with a boolean column
    for at, token in enumerate(tokens):
        word, after = token.upper(), tokens[at + 1].upper() if at + 1 < len(tokens) else ""
        column = None if token[0] == "'" or after == "(" else columns.get(name_of(token).lower())
        if after == "." or token == ".":  # the table's name
            continue
        if column is not None and not (token.isalpha() and word in ("END", "DESC", "NULL")):
            parts.append(quote_ident(column[0]))
            is_truth = column[1] is BOOL
        elif is_truth and token in _TRUTH:
            parts.append(_TRUTH[token])
        elif token[0] == '"':  # SQLite takes an unknown name for a text
            parts.append(_text(name_of(token)))
        elif word.startswith("X'"):
            parts.append(f"'\\x{token[2:-1]}'::bytea")
        else:
            parts.append(str(int(token, 16)) if re.fullmatch("0X[0-9A-F]+", word) else _WORDS.get(word, token))
            is_truth = is_truth and word not in ("AND", "OR", "THEN")
    return "".join(
        part if not at or part in (")", ",") or parts[at - 1] == "(" else f" {part}" for at, part in enumerate(parts)
    )


def default(text: str, type_: Type) -> str:
    """A column's default."""
    tokens: Tokens = tokens_of(text)
    while tokens[0] == "(" and len(group_at(tokens, 0)) == len(tokens) - 2:
        tokens = tokens[1:-1]
    whole = "".join(tokens).upper().replace('"', "'")
    if whole in _CURRENT_TIMES:
        return (
            f"to_char({_NOW}, '{_CURRENT_TIMES[whole]}')"
            if type_ is TEXT
            else ("now()" if type_ is TIMESTAMPTZ else f"{_NOW}::{type_}")
        )
    if whole in _SECONDS:
        return "floor(extract(epoch FROM now()))::bigint"
    if whole in ("TRUE", "FALSE") and type_ is not BOOL:
        return str(int(whole == "TRUE"))
    if len(tokens) == 1 and whole != "NULL" and not whole.startswith(("X'", "0X")):
        return _text(name_of(tokens[0]))  # the column's type reads it, as SQLite's affinity does
    return expression(tokens, {})


def _text(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"
