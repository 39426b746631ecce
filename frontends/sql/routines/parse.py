"""Reads a body in PL/pgSQL with PostgreSQL's parser for it (libpg_query).

That parser has no catalog, so it takes every variable of a table's type for a scalar. Its tree leaves out aliases, the
defaults of records, the variable after RETURN NEXT, and which block declares a variable. So the declarations are read
here, and the parser gets simple ones in their place:

    DECLARE n ALIAS FOR $1; r item%ROWTYPE := f(n); BEGIN     ->     DECLARE "n" int; "r" record; BEGIN

syntax/plpgsql_nodes.pyi has the types of the tree's nodes.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

from phantomdb.frontends.sql import _ext as sql_text
from phantomdb.frontends.sql.binding.datatypes import type_named
from phantomdb.frontends.sql.syntax.extensions import MARK, end_of_timestamp, is_commented_gap
from phantomdb.frontends.sql.syntax.parse import parsed
from phantomdb.query.errors import DatatypeMismatch, FeatureNotSupported, SyntaxFailure, UndefinedObject

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import plpgsql_nodes as pl

NO_VALUE = "(DEFAULT)"  # stands for the missing expression of RETURN NEXT;
_BEFORE_STATEMENT = {"", ";", ">>", "begin", "then", "else", "loop"}
_AFTER_TYPE = {"collate", "not", ":", "=", "default", ";"}
_SCALARS = {"int", "integer", "bigint", "smallint", "boolean", "real", "decimal", "character", "char"}
CONFLICTS = {"error": "error", "use_column": "column", "use_variable": "variable"}
_ERRORS = {  # of the parser, other than those of syntax, by words of their messages
    "unrecognized exception": UndefinedObject,
    "must be of type cursor": DatatypeMismatch,
    "cannot return multiple rows": FeatureNotSupported,
}
_REFCURSOR = ("refcursor", "pg_catalog.refcursor")


class Declaration(NamedTuple):
    """`alias`: the names of the variable that it is another name for. `default`: an expression, or "". A bound cursor
    has a `query`, and may have `arguments`."""

    name: str
    type: str = ""
    default: str = ""
    is_constant: bool = False
    is_required: bool = False
    alias: tuple[str, ...] = ()
    query: str = ""
    arguments: tuple[Declaration, ...] = ()
    is_scrollable: bool = True
    collation: str = ""  # the clause COLLATE name


class Body(NamedTuple):
    """`statements`: its outermost block. `datums`: the variables, as the tree numbers them. `declarations`: by the line
    of their block. `conflict`: what a name means that is both a variable and a column. `lines`: for each line that
    the tree names, the line as it was written. `conflict` and `prints_parameters` are None if the settings decide."""

    statements: list[pl.Node]
    datums: list[pl.Node]
    declarations: dict[int, list[Declaration]]
    conflict: str | None
    lines: list[int]
    prints_parameters: bool | None


def parse_body(text: str, label: str, variables: Mapping[str, bool], cursors: Collection[str] = ()) -> Body:
    """Parses a body. `variables`: those that the body has from the start, and whether each is a row; `label` qualifies
    them. `cursors`: those of type refcursor. Raises SyntaxFailure, UndefinedObject, FeatureNotSupported or
    StatementTooComplex."""
    import pgparse

    editor = _Editor(_without_comments_in_texts(text), cursors)
    body = editor.edited()
    known = {**dict.fromkeys(editor.loop_variables, True), **variables}
    own = "".join(
        [
            _declared(name, "refcursor" if name in cursors else "record" if is_row and name in editor.dotted else "int")
            for name, is_row in known.items()
        ]
    )
    whole = f"<<{_quoted(label)}>> DECLARE {own} BEGIN".replace("\n", " ") + f"\n{body}\n; END"
    source = whole.replace("'", "''")
    try:
        trees: list[pl.Node] = parsed(
            pgparse.parse_pgsql, f"CREATE FUNCTION f() RETURNS SETOF int LANGUAGE plpgsql AS '{source}'"
        )
    except pgparse.PGQueryError as error:
        message = str(error.message)
        raise next((kind for words, kind in _ERRORS.items() if words in message), SyntaxFailure)(message) from None
    (tree,) = trees
    function = tree["PLpgSQL_function"]
    statements = function["action"]["PLpgSQL_stmt_block"]["body"]
    statements = [node for node in statements if node != {"PLpgSQL_stmt_return": {}}]  # the parser adds this one
    if len(statements) != 1 or "PLpgSQL_stmt_block" not in statements[0]:
        raise SyntaxFailure("the body of a function in PL/pgSQL is one block: BEGIN ... END")
    if editor.stand_ins:
        _put_back(statements, editor.stand_ins)
    return Body(statements, function["datums"], editor.declarations, editor.conflict, editor.lines, editor.prints)


def _without_comments_in_texts(text: str) -> str:
    """Blanks the comments between the lines of one text, which PostgreSQL allows and libpg_query does not."""
    data = bytearray(text.encode())
    for (_, _, start), (kind, stop, _) in pairwise(sql_text.tokens(text)):
        if kind == sql_text.TEXT and data[start - 1] == ord("'") and is_commented_gap(gap := bytes(data[start:stop])):
            data[start:stop] = bytes([byte if byte in b"\r\n" else ord(" ") for byte in gap])
    return data.decode()


def _put_back(node: object, stand_ins: Mapping[str, str]) -> None:
    if isinstance(node, dict) and isinstance(node.get("query"), str):
        for stand_in, text in stand_ins.items():
            node["query"] = node["query"].replace(stand_in, text)
    for inner in node.values() if isinstance(node, dict) else node if isinstance(node, list) else ():
        _put_back(inner, stand_ins)


def split_assignment(text: str) -> tuple[str, str]:
    """Returns (target, value) of a[1] := 2."""
    data, depth = text.encode(), 0
    for _, start, stop in sql_text.tokens(text):
        token = data[start:stop]
        depth += (token == b"[") - (token == b"]")
        if not depth and token[:1] in (b":", b"="):
            return data[:start].decode(), data[data.index(b"=", start) + 1 :].decode()
    raise SyntaxFailure(f'syntax error in the assignment "{text}"')


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def _declared(name: str, type_: str) -> str:
    return f"{_quoted(name)} {type_}; "


class _Editor:
    """Writes the text that the parser is to see."""

    def __init__(self, text: str, cursors: Collection[str]) -> None:
        self._cursors = set(cursors)  # the names of the variables of type refcursor so far
        self.data, self.tokens = text.encode(), sql_text.tokens(text)
        # as PostgreSQL folds them: only the letters of ASCII
        self.words = [
            self.data[start:stop].lower().decode() if kind in (sql_text.WORD, sql_text.MARK, sql_text.OPERATOR) else "?"
            for kind, start, stop in self.tokens
        ]
        self.dotted = {self._name(index - 1) for index, word in enumerate(self.words) if word == "." and index}
        # FOR row IN query needs no declaration here
        self.loop_variables = [
            self._name(index + 1)
            for index, word in enumerate(self.words)
            if word == "for" and self.words[index + 2 : index + 3] == ["in"]
        ]
        self.declarations: dict[int, list[Declaration]] = {}
        self.stand_ins: dict[str, str] = {}
        self.conflict: str | None = None
        self.prints: bool | None = None
        self._out: list[bytes] = []
        self._copied, self._written_line = 0, 1
        self.lines = [0, 0, 1]  # see Body; the text begins in line 2

    def edited(self) -> str:
        words, index = self.words, 0
        while words[index : index + 1] == ["#"] and index + 2 < len(words):
            self._option(*words[index + 1 : index + 3])
            self._replace(index, index + 3, "")
            index += 3
        first, end = index, len(words) - (words[-1:] == [";"])
        while index < end:
            is_statement = index == first or words[index - 1] in _BEFORE_STATEMENT
            if words[index + 1 : index + 5] == ["as", "of", "system", "time"]:
                stop = end_of_timestamp(self.data, self.tokens, index + 5) + 1
                index = self._stand_in(index, stop, f'"{MARK}{len(self.stand_ins)}"')
            else:
                index = self._statement(index) if is_statement else index + 1
        self._copy(self.tokens[end - 1][2] if end else 0)
        return b"".join(self._out).decode()

    def _option(self, name: str, value: str) -> None:
        if name == "variable_conflict" and value in CONFLICTS:
            self.conflict = CONFLICTS[value]
        elif name == "print_strict_params" and value in ("on", "off"):
            self.prints = value == "on"
        elif (name, value) != ("option", "dump"):  # PostgreSQL prints the tree to the output of its server
            is_known = name in ("variable_conflict", "print_strict_params", "option")
            raise SyntaxFailure(f'syntax error at or near "{value if is_known else name}"')

    def _statement(self, index: int) -> int:
        """Edits the statement that may begin at a token. Returns the next token to look at."""
        word, following = self.words[index], self.words[index + 1 : index + 4]
        if word == "declare":
            return self._section(index)
        if word == "return" and following[:1] == ["next"] and ";" in following[1:]:
            stop = index + 1 + following.index(";")
            self._replace(
                index,
                stop,
                f"RETURN NEXT {NO_VALUE if stop == index + 2 else ''}"
                + (f"({self._text(index + 2, stop)})" if stop > index + 2 else ""),
            )
            return stop
        if (
            word in ("create", "alter", "drop")
            and following[:1] not in ([":"], ["="], ["."], ["["])
            and ({"collection", "enforced"} & set(self.words[index : (stop := self._until(index, {";"}))]))
        ):
            return self._stand_in(index, stop, f"DO '{MARK}{len(self.stand_ins)}'")
        if following[::2] == [".", "."]:  # row.field.part := ..., which the parser does not know
            stop = index + 1
            while self.words[stop : stop + 1] == ["."]:
                stop += 2
            if self.words[stop : stop + 1] in ([":"], ["="], ["["]):
                return self._stand_in(index, stop, f'found["{MARK}{len(self.stand_ins)}"]')
        return index + 1

    def _stand_in(self, first: int, stop: int, stand_in: str) -> int:
        """Hides syntax from the parser, such as our own (extensions.py)."""
        self.stand_ins[stand_in] = self._text(first, stop)
        self._replace(first, stop, stand_in)
        return stop

    def _section(self, first: int) -> int:
        """Edits DECLARE ... BEGIN. The word BEGIN gets a line of its own, by which its block is known."""
        index, declarations = first, list[Declaration]()
        while (word := self._word(index)) != "begin":
            if word == "declare":
                index += 1
                continue
            stop = self._until(index, {";"})
            declarations.append(self._declaration(index, stop))
            index = stop + 1
        simple = "".join([_declared(item.name, self._simple_type(item)) for item in declarations])
        self._replace(first, index + 1, f"DECLARE {simple}\nBEGIN\n")
        self.declarations[len(self.lines) - 2] = declarations
        return index + 1

    def _simple_type(self, item: Declaration) -> str:
        """Returns what the parser needs to know of the type of a variable."""
        like = item.alias[-1] if item.alias else item.type.lower().removesuffix("%type").strip()
        is_cursor = like in _REFCURSOR or (like in self._cursors and like != item.type.lower())
        (self._cursors.add if is_cursor else self._cursors.discard)(item.name)
        if item.query:
            listed = ", ".join(f"{_quoted(argument.name)} int" for argument in item.arguments)
            return f"CURSOR {listed and f'({listed})'} FOR SELECT"
        return (
            "refcursor" if is_cursor else "record" if item.name in self.dotted and not _is_scalar(item.type) else "int"
        )

    def _bound_cursor(self, first: int, stop: int) -> Declaration:
        """Reads name [[NO] SCROLL] CURSOR [(argument type, ...)] FOR query."""
        name, words = self._name(first), self.words
        index = self._until(first + 1, {"cursor", ";"}) + 1
        arguments, depth, start = list[Declaration](), 0, index + 1
        while index < stop and (depth or words[index] == "("):
            depth += (words[index] == "(") - (words[index] == ")")
            if not depth or (depth == 1 and words[index] == ","):
                arguments.append(Declaration(self._name(start), self._text(start + 1, index)))
                start = index + 1
            index += 1
        if index + 1 >= stop or words[index] not in ("for", "is") or not all(item.type for item in arguments):
            raise SyntaxFailure(f'syntax error in the declaration of cursor "{name}"')
        query, is_scrollable = self._text(index + 1, stop), words[first + 1] != "no"
        default = "'" + name.replace("'", "''") + "'"
        return Declaration(
            name, _REFCURSOR[0], default, query=query, arguments=tuple(arguments), is_scrollable=is_scrollable
        )

    def _declaration(self, first: int, stop: int) -> Declaration:
        """Reads name ALIAS FOR other, or name [CONSTANT] type [COLLATE name] [NOT NULL] [:= value]."""
        name, words = self._name(first), self.words
        if words[first + 1 : first + 3] == ["alias", "for"]:
            return Declaration(name, alias=tuple([self._name(index) for index in range(first + 3, stop, 2)]))
        if words[first + 1] in ("cursor", "scroll", "no"):
            return self._bound_cursor(first, stop)
        is_constant = words[first + 1] == "constant"
        start = first + 1 + is_constant
        index = type_stop = self._until(start, _AFTER_TYPE)
        if words[index] == "collate":
            index = self._until(index + 1, _AFTER_TYPE)
        collation = self._text(type_stop, index) if index > type_stop else ""
        is_required = words[index : index + 2] == ["not", "null"]
        index += 2 * is_required
        value = index + (2 if words[index : index + 2] == [":", "="] else words[index] in ("=", "default"))
        if start == type_stop or (value == index) is not (value == stop):
            raise SyntaxFailure(f'syntax error in the declaration of "{name}"')
        type_, default = self._text(start, type_stop), self._text(value, stop)
        return Declaration(name, type_, default, is_constant, is_required, collation=collation)

    # ---------------------------------------------------------------- tokens

    def _word(self, index: int) -> str:
        if index >= len(self.words):
            raise SyntaxFailure("syntax error at end of input")
        return self.words[index]

    def _until(self, index: int, ends: set[str]) -> int:
        while self._word(index) not in ends:
            index += 1
        return index

    def _name(self, index: int) -> str:
        kind, start, stop = self.tokens[index]
        written = self.data[start:stop]
        name = written[1:-1].replace(b'""', b'"') if kind == sql_text.NAME else written.lower()
        return name[:63].decode(errors="ignore")

    def _text(self, first: int, stop: int) -> str:
        return self.data[self.tokens[first][1] : self.tokens[stop - 1][2]].decode() if first < stop else ""

    def _replace(self, first: int, stop: int, text: str) -> None:
        self._copy(self.tokens[first][1])
        self._out.append(f" {text} ".encode())
        self._written_line += self.data.count(b"\n", self._copied, self.tokens[stop - 1][2])
        self.lines += [self._written_line] * text.count("\n")
        self._copied = self.tokens[stop - 1][2]

    def _copy(self, stop: int) -> None:
        """Keeps the text up to this byte."""
        self._out.append(part := self.data[self._copied : stop])
        first, self._written_line = self._written_line, self._written_line + part.count(b"\n")
        self.lines += range(first + 1, self._written_line + 1)
        self._copied = stop


def _is_scalar(type_: str) -> bool:
    """Returns whether the name of a type alone tells that it is no row."""
    word = type_.lower().replace("(", " ").split(" ")[0]
    return word in _SCALARS or type_named(word) is not None or type_.endswith("]")
