"""The SQL in a block of PL/pgSQL: statements and expressions that may name variables.

    INSERT INTO log (id, note) VALUES (NEW.id, note)      INSERT INTO log (id, note) VALUES ($1, $2)

The parse tree tells where a variable may occur: as a ColumnRef, but not as the name of a table or of a target column.
A name of both a variable and a column means the column in LANGUAGE sql, and is refused in PL/pgSQL.
"""
from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property
from typing import Any, NamedTuple

from phantomdb.core.query.errors import AmbiguousColumn, QueryError, UndefinedColumn
from phantomdb.core.query.values.json import write_json
from phantomdb.core.values import Kind, Type
from phantomdb.frontends.sql.blocks import Piece
from phantomdb.frontends.sql.parse import Node, Statement, names_of

_WITH_VARIABLES = {"SelectStmt", "InsertStmt", "UpdateStmt", "DeleteStmt", "MergeStmt", "CallStmt", "CreateTableAsStmt"}
_CHOOSING = {"CaseExpr", "CaseWhen", "CoalesceExpr"}
_AS_DOCUMENT = {"to_json", "to_jsonb", "row_to_json"}


class Record(dict[str, Any]):
    """A row as the value of a variable. `types`: of its fields, where they are known."""

    def __init__(self, names: tuple[str, ...], values: tuple[Any, ...], types: tuple[Type, ...] = ()) -> None:
        super().__init__(zip(names, values, strict=True))
        self.types = dict(zip(names, types, strict=False))


class NullRecord(Record):
    """A record that is NULL as a whole, and so is each field: OLD in a trigger for INSERT."""

    def __init__(self, names: tuple[str, ...], types: tuple[Type, ...]) -> None:
        super().__init__(names, (None,) * len(names), types)


class Variables(dict[str, Any]):
    """Values by name. `types`: the declared types; None for a record or an unknown type. `labels`: the names of the
    routine and its blocks, which may qualify a variable's name."""

    def __init__(self) -> None:
        super().__init__()
        self.types: dict[str, Type | None] = {}
        self.labels: set[str] = set()
        self.is_column: Callable[[Node, str], bool] = lambda _relation, _name: False
        self.yields_to_columns = False


class _Reference(NamedTuple):
    """A possible reference to a variable. `parent`: the kind of the node around it. `function`: set for a call whose
    only argument is a whole row."""

    start: int
    stop: int
    names: tuple[str, ...]
    parent: str = ""
    function: str = ""


class SqlText:
    """A piece of a block, completed to a statement: an expression gets SELECT before it."""

    def __init__(self, piece: str | Piece, before: str = "", behind: str = "") -> None:
        text = piece if isinstance(piece, str) else piece.text()
        self.statement = Statement(f"{before}{text}{behind}")

    def require_syntax(self) -> None:
        """Raises SyntaxFailure without a position, which would refer to the piece and not to the block."""
        try:
            self.statement.require_syntax()
        except QueryError as error:
            error.position = None
            raise

    @cached_property
    def _references(self) -> list[_Reference]:
        if self.statement.kind not in _WITH_VARIABLES:
            return []
        relations, references = set[str](), list[_Reference]()
        for kind, node, parent in _walk(self.statement.node, ""):
            if kind == "RangeVar":
                relations.add(node.get("alias", {}).get("aliasname") or node["relname"])
            elif kind == "Alias":
                relations.add(node["aliasname"])
            elif kind == "ColumnRef":
                names = tuple(names_of(node["fields"]))
                references.append(_Reference(*self._span(node, len(names)), names, parent))
            elif kind == "A_Indirection" and "ColumnRef" in node["arg"]:
                array = node["arg"]["ColumnRef"]
                index = node["indirection"][0].get("A_Indices", {}).get("uidx", {}).get("A_Const", {}).get("ival")
                if index is not None and names_of(array["fields"]) == ["tg_argv"]:  # counts from 0, unlike other arrays
                    start, _ = self._span(array, 1)
                    stop = next(token[2] for token in self.statement.tokens if token[0] == "]" and token[1] > start)
                    references.append(_Reference(start, stop, (f"tg_argv[{index.get('ival', 0)}]",)))
            elif kind == "ParamRef":
                references.append(_Reference(*self._span(node, 1), (f"${node['number']}",)))
            elif kind == "FuncCall" and names_of(node["funcname"])[-1] in _AS_DOCUMENT:
                first = node["args"][0].get("ColumnRef") if len(node.get("args", ())) == 1 else None
                if first is not None and len(first["fields"]) == 1:
                    references.append(_Reference(*self._span(node, 0), tuple(names_of(first["fields"])),
                                                 function=names_of(node["funcname"])[-1]))
        return sorted([item for item in references if len(item.names) == 1 or item.names[0] not in relations],
                      key=lambda item: (item.start, -item.stop))

    @cached_property
    def _visible(self) -> dict[int, tuple[Node, ...]]:
        """The relations whose columns each name may mean, by its location."""
        return dict(_with_relations(self.statement.node, ()))

    def _span(self, node: Node, name_count: int) -> tuple[int, int]:
        """The span of a dotted name with `name_count` parts; with 0, that of a call."""
        tokens, start = self.statement.tokens, node.get("location", 0)
        first = next(index for index, token in enumerate(tokens) if token[1] == start)
        last = first + 2 * name_count - 2
        if not name_count:
            last = next(index for index in range(first, len(tokens)) if tokens[index][0] == ")")
        return start, tokens[last][2]

    def bound(self, variables: Variables, choices: list[Record] | None = None) -> tuple[str, list[Any]]:
        """The text with $1, $2, ... for the variables, and their values. With `choices`, the records among which CASE
        or COALESCE chooses are added to that list and replaced by their indexes. UndefinedColumn: no such field."""
        parts, values, until = list[tuple[int, int, str]](), list[Any](), 0

        def parameter(value: Any, type_: Type | None) -> str:
            if value is None:
                return "NULL" if type_ is None else f"CAST(NULL AS {type_})"
            is_document = type_ is not None and type_.kind is Kind.JSON
            values.append(write_json(value) if is_document else value)
            # texts, lists, documents and whole numbers do not tell their type
            is_open = type_ is not None and (isinstance(value, str | list) or is_document or type_.bits in (16, 64))
            return f"CAST(${len(values)} AS {type_})" if is_open else f"${len(values)}"

        for start, stop, names, parent, function in self._references:
            if len(names) == 1 and names[0] in variables and any(
                    variables.is_column(relation, names[0]) for relation in self._visible.get(start, ())):
                if variables.yields_to_columns:
                    continue
                raise AmbiguousColumn(f'column reference "{names[0]}" is ambiguous', column=names[0],
                                      detail="It could refer to either a PL/pgSQL variable or a table column.")
            if len(names) > 1 and names[0] in variables.labels and names[0] not in variables:
                names = names[1:]
            if start < until or names[0] not in variables:
                continue
            value, field, is_operand = variables[names[0]], names[-1], parent == "A_Expr"
            if not isinstance(value, Record):
                if len(names) > 1 or function:
                    continue
                text = parameter(value, variables.types.get(field))
            elif len(names) == 2 and field != "*":
                if field not in value:
                    raise UndefinedColumn(f'record "{names[0]}" has no field "{field}"', column=field)
                text = parameter(value[field], value.types.get(field))
            elif isinstance(value, NullRecord) and (field != "*" or is_operand):
                text = "CAST(NULL AS jsonb)" if function else "NULL"
            elif choices is not None and parent in _CHOOSING:
                text = str(len(choices))
                choices.append(value)
            else:
                items = [parameter(item, value.types.get(name)) for name, item in value.items()]
                text = ", ".join(items)
                if function:
                    named = ", ".join([f'{item} AS "{name}"' for name, item in zip(value, items, strict=True)])
                    text = f"(SELECT {function}(_row) FROM (SELECT {named}) AS _row)"
                elif field != "*" or is_operand:
                    text = f"ROW({text})"
            parts.append((start, stop, text))
            until = stop
        return self.statement.with_replaced(parts) if parts else self.statement.text, values


def _with_relations(part: Any, visible: tuple[Node, ...]) -> Iterator[tuple[int, tuple[Node, ...]]]:
    """(location, relations around it) of each ColumnRef."""
    if isinstance(part, list):
        for item in part:
            yield from _with_relations(item, visible)
    elif isinstance(part, dict):
        if "ColumnRef" in part:
            yield part["ColumnRef"].get("location", 0), visible
        items = [part.get(name) for name in ("fromClause", "usingClause", "sourceRelation")]
        own = [node for kind, node, _ in _walk(items, "") if kind == "RangeVar"]
        own += [part["relation"]] if "relname" in part.get("relation", ()) else []
        for name, value in part.items():
            yield from _with_relations(value, visible if name in ("selectStmt", "withClause") else (*visible, *own))


def _walk(part: Any, parent: str) -> Iterator[tuple[str, Node, str]]:
    """(kind, content, kind of the parent) for all nodes."""
    if isinstance(part, list):
        for item in part:
            yield from _walk(item, parent)
    elif isinstance(part, dict):
        for name, value in part.items():
            if isinstance(value, dict):
                kind = {"relation": "RangeVar", "alias": "Alias"}.get(name, name if name[:1].isupper() else "")
                if kind:
                    yield kind, value, parent
                yield from _walk(value, kind or parent)
            elif isinstance(value, list):
                yield from _walk(value, parent)
