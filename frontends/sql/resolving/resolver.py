"""Walks the syntax tree of a definition that has just been bound, and stores what the binder noted of each node."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, cast

from phantomdb.frontends.sql.binding.datatypes import STANDARD_DOMAINS, is_built_in, name_of_type
from phantomdb.frontends.sql.binding.names import Names
from phantomdb.frontends.sql.binding.output_names import output_name
from phantomdb.frontends.sql.binding.scope import Relation
from phantomdb.frontends.sql.definitions.named_relations import object_named
from phantomdb.frontends.sql.definitions.nodes import Written
from phantomdb.frontends.sql.resolving.edits import Edits
from phantomdb.frontends.sql.resolving.meanings import Meanings
from phantomdb.frontends.sql.resolving.printer import Style, path_of, printed
from phantomdb.frontends.sql.resolving.ranges import Ranges, separated
from phantomdb.frontends.sql.syntax.parse import change_in, names_of, nodes_in, part, text_of
from phantomdb.query.catalog import resolved as r
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.extensions import EXTENSION_OF_TYPE, extension_used_by, extensions_with_function
from phantomdb.query.catalog.objects import Function, SchemaObject, StoredExpression
from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.functions.registry import overloads
from phantomdb.query.functions.text.quoting import quote_ident, quote_literal
from phantomdb.query.plans import plan
from phantomdb.query.values import Composite, Kind, Type

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

_Columns = list[tuple[str, tuple[str | r.Piece, ...]]]  # of a `*`: the name and the text of each
_WITH_OWN_PRECEDENCE = frozenset("+ - * / % ^ = <> != < <= > >= LIKE ILIKE NOT".split())
_SHARED = frozenset("= <> < <= > >= ~~ !~~".split())
_WITH_OPERATOR = ("AEXPR_OP", "AEXPR_OP_ANY", "AEXPR_OP_ALL", "AEXPR_IN", "AEXPR_LIKE")


def resolve(
    names: Names, meanings: Meanings, written: Written, own: Sequence[Relation] = (), outputs: Sequence[str] = ()
) -> r.Resolved:
    """Returns the resolved form of an expression over the relations `own`, or of a query with these outputs. Raises
    FeatureNotSupported for a use of a user's operator that SQL cannot write with a schema."""
    resolver = Resolver(names, meanings, own)
    return resolver.result(resolver.pieces(written, outputs), outputs)


def stored_expression(
    names: Names, meanings: Meanings, written: Written, own: Sequence[Relation], bound: plan.Expression
) -> StoredExpression:
    resolved = resolve(names, meanings, written, own)
    return StoredExpression(printed(names.catalog, None, resolved, Style.WRITTEN), bound, resolved=resolved)


def _depends_on_session(type_: Type) -> bool:
    """Whether the same text may stand for another value later: 'today', '1/2/2024', a label."""
    return (
        any(
            inner.is_datetime or inner.kind in (Kind.TIME, Kind.INTERVAL) or inner.user_type or "range" in inner.name
            for inner in parts(type_)
            if isinstance(inner, Type)
        )
        or type_.innermost.name == "timetz"
    )


class Resolver:
    """Resolves the statements of one definition. `routine`: the one whose body they are."""

    def __init__(
        self, names: Names, meanings: Meanings, own: Sequence[Relation] = (), routine: Function | None = None
    ) -> None:
        self.names, self.meanings, self.routine = names, meanings, routine
        self.ranges = Ranges(names.catalog, meanings, own)
        self._done: set[int] = set()  # the ids of nodes that were resolved with the one around them
        self._positions: dict[int, int] = {}  # of a view's first column from each item, by the ids of the items

    def result(self, pieces: Sequence[str | r.Piece], outputs: Sequence[str] = ()) -> r.Resolved:
        ranges = self.ranges
        fixed = tuple(sorted(ranges.fixed))
        return r.Resolved(tuple(pieces), tuple(ranges.found), fixed, ranges.is_closed, tuple(outputs))

    def pieces(self, written: Written, outputs: Sequence[str] = ()) -> tuple[str | r.Piece, ...]:
        self.edits = Edits(written.statement, written.start, written.stop)
        nodes = list(nodes_in(written.node))
        # The parser repeats the value of SET (a, b) = ... for each column, and only the first is bound.
        copies = [node for node in nodes if node.get("MultiAssignRef", {}).get("colno", 1) > 1]
        repeated = set(map(id, nodes_in(copies)))
        nodes = [node for node in nodes if id(node) not in repeated]
        for node in nodes:  # first, since a column may stand before its relation
            if "RangeVar" in node:
                self.ranges.add_relation(self.edits, node["RangeVar"], "from")
            elif (change := change_in(node)) is not None:
                self._change(node, change)
        if outputs:
            self._outputs(written.node["SelectStmt"], outputs)
        for node in nodes:
            kind, body = part(node)
            if kind in _METHODS and id(body) not in self._done:
                _METHODS[kind](self, body)
            elif (use := node.get("A_Expr") or node.get("SubLink")) is not None:
                self._operator(node, use)
        return self.edits.pieces()

    def _name(self, item: SchemaObject, written: str) -> r.ObjectName:
        return r.ObjectName(written, item.id, path_of(self.names.catalog, item))

    # ---------------------------------------------------------------- the outputs of queries

    def _outputs(self, select: pg.SelectStmt, names: Sequence[str]) -> None:
        """Ties the items of a view's query to the view's columns, which may get other names."""
        keys: list[object] = [select.get("sortClause")]
        while "larg" in select:
            select = select["larg"]
            keys.append(select.get("sortClause"))
        position, positions = 1, {}
        for target in [node["ResTarget"] for node in select.get("targetList", ())]:
            if _is_star(target["val"]) and self._expanded(target["val"]) is None:
                return
            positions[id(target)] = position
            position += len(self.meanings.columns.get(target) or ())
        self._positions = positions
        keys += [select.get("groupClause"), select.get("distinctClause")]
        inner = {id(node) for link in nodes_in(keys) if "SubLink" in link for node in nodes_in(link)}
        for column in [node["ColumnRef"] for node in nodes_in(keys) if "ColumnRef" in node and id(node) not in inner]:
            name = names_of(column["fields"])[0]
            if positions and self.meanings.scopes.get(column) is None and name in names:
                span = self.edits.name(self.edits.at(column["location"]))
                self.edits.replace(*span, r.OutputName(self.edits.written(*span), names.index(name) + 1))

    def _select(self, body: pg.SelectStmt) -> None:
        selects = [body]
        for select in selects:
            selects += [select["larg"], select["rarg"]] if "larg" in select else []
            for node in select.get("targetList", ()):
                self._item(node["ResTarget"], select)
            keys = [node["SortBy"]["node"] for node in select.get("sortClause", ())] + select.get("distinctClause", [])
            columns = [key["ColumnRef"] for key in keys if "ColumnRef" in key]
            self._done.update(id(one) for one in columns if self.meanings.scopes.get(one) is None)  # outputs come first
            for row in select.get("valuesLists", ()):
                self._row({"args": row["List"]["items"]})
            for node in nodes_in(select.get("lockingClause")):
                self.ranges.fixed.update([node["RangeVar"]["relname"]] if "RangeVar" in node else ())

    def _returning(self, body: pg.ChangeStmt) -> None:
        for node in body.get("returningList", ()):
            self._item(node["ResTarget"], {})

    def _item(self, target: pg.ResTarget, select: pg.SelectStmt) -> None:
        edits, names, position = self.edits, self.meanings.columns.get(target), self._positions.get(id(target), 0)
        if names is None:
            return
        if not _is_star(target["val"]):
            last = edits.end_of_item(edits.at(target["location"]))
            first = last + 1 if "name" not in target else last - (edits.word(last - 1) == "AS")
            if position or "name" not in target:
                label = r.Label(edits.written(first, last, has_gap=True), names[0], position)
                edits.replace(first, last, label, has_gap=True)
            return
        columns = self._expanded(target["val"]) or ()
        listed = separated(
            (*column, r.Label("", name, position and position + place)) for place, (name, column) in enumerate(columns)
        )
        if target["location"] < 0:
            self._done.add(id(target["val"]["ColumnRef"]))
            word = edits.at(select["fromClause"][0]["RangeVar"]["location"])
            word = next(index for index in range(word - 1, -1, -1) if edits.word(index) == "TABLE")
            edits.replace(word, word, r.Expansion(edits.written(word, word), ("SELECT ", *(listed or "*"), " FROM")))
        elif listed:
            first = edits.at(target["location"])
            self._put_expansion(target["val"], first, edits.end_of_item(first), listed)

    def _row(self, body: pg.RowExpr) -> None:
        for node in body.get("args", ()):
            if _is_star(node) and (columns := self._expanded(node)) and (span := self.edits.span(node)):
                while self.edits.word(span[0] - 2) in ("(", ",") and self._is_enclosed(*span):
                    span = span[0] - 1, span[1] + 1
                self._put_expansion(node, *span, separated(column for _, column in columns))

    def _is_enclosed(self, first: int, last: int) -> bool:
        return self.edits.word(first - 1) + self.edits.word(last + 1) == "()"

    def _put_expansion(self, node: pg.Node, first: int, last: int, pieces: tuple[str | r.Piece, ...]) -> None:
        self._done.update(id(part(inner)[1]) for inner in nodes_in(node))
        self.edits.replace(first, last, r.Expansion(self.edits.written(first, last), pieces))

    def _expanded(self, node: pg.Node) -> _Columns | None:
        if "A_Indirection" in node:
            return self._fields_of(node)
        scope = self.meanings.scopes.get(node["ColumnRef"])
        columns = None if scope is None else self.ranges.expanded(node["ColumnRef"], scope)
        return None if columns is None else [(name, (column,)) for name, column in columns]

    def _fields_of(self, node: pg.Node) -> _Columns | None:
        """Expands (row).* to (row).a, (row).b, as PostgreSQL does."""
        row, edits = self.meanings.values.get(node["A_Indirection"]), self.edits
        composite = None if row is None else row.type.composite
        if composite is None or len(set(composite.names)) < len(composite.names) or not (span := edits.span(node)):
            return None
        start, stop = (edits.statement.tokens[index][1] for index in span)
        done, self._done = self._done, set()
        before_star = self.pieces(Written(node, edits.statement, start, stop))
        self.edits, self._done = edits, done
        return [(name, (*before_star, self._field_name(composite, name))) for name in composite.names]

    # ---------------------------------------------------------------- FROM, and the targets of changes

    def _join(self, body: pg.JoinExpr) -> None:
        self.ranges.fixed.update(names_of(body.get("usingClause", [])))
        self.ranges.is_closed |= "isNatural" in body or "alias" in body
        self._subquery(body)

    def _subquery(self, body: pg.RangeSubselect | pg.JoinExpr | pg.RangeFunction) -> None:
        if "alias" in body:
            self.ranges.other(body["alias"]["aliasname"])

    def _function_in_from(self, body: pg.RangeFunction) -> None:
        self._subquery(body)
        node = body["functions"][0]["List"]["items"][0]
        if not body.keys() & {"alias", "coldeflist"} and "FuncCall" in node:  # it has the name of the function
            self.ranges.other(name := output_name(node))
            last = self.edits.closing(self.edits.at(node["FuncCall"]["location"]) - ("is_rowsfrom" in body))
            self.edits.after(last + 2 * ("ordinality" in body), r.Label("", name))

    def _common_table(self, body: pg.CommonTableExpr) -> None:
        self.ranges.fixed.add(body["ctename"])

    def _change(self, statement: pg.Node, body: pg.ChangeStmt) -> None:
        """Resolves the target of an INSERT, UPDATE, DELETE or MERGE, and the columns that it assigns to."""
        edits, conflict = self.edits, statement.get("InsertStmt", {}).get("onConflictClause", {})
        if (added := self.ranges.add_relation(edits, body["relation"], "target")) is None:
            return
        index, last = added

        def column(first: int, path: list[str]) -> None:
            span = edits.name(first, len(path))
            edits.replace(*span, self.ranges.unqualified(index, path[-1], edits.written(*span)))

        if not self.ranges.found[index].columns:  # the paths of a collection may begin with its name
            self.ranges.fixed.add(self.ranges.found[index].name)
            return
        targets = [*statement.get("InsertStmt", {}).get("cols", ()), *conflict.get("targetList", ())]
        targets += statement.get("UpdateStmt", {}).get("targetList", ())
        for node in statement.get("MergeStmt", {}).get("mergeWhenClauses", ()):
            targets += node["MergeWhenClause"].get("targetList", ())
        for node in targets:
            column(edits.at(node["ResTarget"]["location"]), [node["ResTarget"]["name"]])
        if filled := self.meanings.columns.get(body):
            listed = separated([self.ranges.unqualified(index, name)] for name in filled)
            edits.before(last + 1, r.Expansion("", ("(", *listed, ") ")))
        infer = conflict.get("infer", {})
        first = edits.at(infer.get("location")) + 1
        for node in infer.get("indexElems", ()):
            if "name" in node["IndexElem"]:
                column(first, [node["IndexElem"]["name"]])
            first = edits.end_of_item(first) + 2
        for reference in [node["ColumnRef"] for node in nodes_in(infer) if "ColumnRef" in node]:
            self._done.add(id(reference))
            column(edits.at(reference["location"]), names_of(reference["fields"]))

    # ---------------------------------------------------------------- columns and constants

    def _column(self, body: pg.ColumnRef) -> None:
        path, scope, edits = names_of(body["fields"]), self.meanings.scopes.get(body), self.edits
        first = edits.at(body["location"])
        if scope is None or path == ["*"]:
            self.ranges.fixed.update(path)
        elif (function := self.meanings.objects.get(body)) is not None:  # person.full_name is full_name(person.*)
            relation = scope.relation(path[-2], "".join(path[-3:-2]))
            assert relation is not None
            row = r.Qualifier("", self.ranges.index_of(relation))
            edits.replace(*edits.name(first, len(path)), self._name(function, quote_ident(path[-1])), "(", row, ".*)")
        elif scope.has(path[:-1] if path[-1] == "*" else path) or not self._parameter(path, first):
            self.ranges.add_column(edits, body, scope)

    def _parameter(self, path: list[str], first: int) -> bool:
        """Resolves [routine.]parameter[.field]. Returns False if the path is none."""
        if self.routine is None:
            return False
        names = [parameter.name for parameter in self.routine.parameters]
        count = 2 if path[0] == self.routine.name and len(path) > 1 and path[1] in names else 1
        if path[count - 1] not in names:
            return False
        span, index = self.edits.name(first, count), names.index(path[count - 1])
        self.edits.replace(*span, r.ParameterName(self.edits.written(*span), index + 1))
        if path[count:] not in ([], ["*"]):
            self._field(self.routine.parameters[index].type, path[count], span[1] + 2)
        return True

    def _field(self, row: Type, name: str, first: int) -> None:
        if row.composite is not None:
            span = self.edits.name(first)
            self.edits.replace(*span, self._field_name(row.composite, name, self.edits.written(*span)))

    def _field_name(self, row: Composite, name: str, written: str = "") -> str | r.Piece:
        if row.id:
            return self.ranges.unqualified(self.ranges.other("", row.id), name, written)
        self.ranges.fixed.add(name)
        return written or quote_ident(name)

    def _indirection(self, body: pg.A_Indirection) -> None:
        edits, steps = self.edits, body["indirection"]
        if not any(map(self.meanings.values.get, steps)) or (span := edits.span(body["arg"])) is None:
            return
        first, last = span
        while edits.word(last + 1) == ")":
            first, last = first - 1, last + 1
        calls = []
        for step in steps:
            start = last + 1
            last = edits.closing(start) if "A_Indices" in step else edits.name(start + 1)[1]
            if (function := self.meanings.objects.get(step)) is not None:  # (row).name is (name((row)))
                calls.append(self._name(function, quote_ident(function.name)))
                edits.replace(start, last, "))")
            elif (row := self.meanings.values.get(step)) is not None:
                self._field(row.type, text_of(step), start + 1)
        for call in reversed(calls):
            edits.before(first, "(", call, "(")

    def _constant(self, body: pg.A_Const) -> None:
        literal = self.meanings.typed.get(self.meanings.values.get(body))
        if literal is None:
            return
        if literal.type.names_object or literal.type.name == "regconfig":
            self._object_constant(body, literal.type.name)
        elif (element := literal.type.element) is not None and element.names_object:
            span, texts = self.edits.name(self.edits.at(body["location"])), cast("list[str | None]", literal.value)
            items = ["NULL" if text is None else self._named(element.name, text, quote_literal(text)) for text in texts]
            pieces = "(ARRAY[", *separated([item] for item in items), f"]::{element.name}[])"
            self.edits.replace(*span, r.Expansion(self.edits.written(*span), pieces))
        elif body["location"] > 0 and _depends_on_session(literal.type):
            span = self.edits.name(self.edits.at(body["location"]))
            self.edits.replace(*span, r.Constant(self.edits.written(*span), literal))

    def _object_constant(self, body: pg.A_Const, kind: str) -> None:
        span = self.edits.name(self.edits.at(body["location"]))
        if isinstance(piece := self._named(kind, body["sval"].get("sval", ""), self.edits.written(*span)), r.Piece):
            self.edits.replace(*span, piece)

    def _named(self, kind: str, text: str, written: str) -> str | r.Piece:
        """Resolves a constant of a type such as regclass. One that names no user's object stays as it is written."""
        names = self.names
        if found := object_named(names.catalog, names.database.id, names.search_path, kind, text):
            item, suffix = found
            return r.ObjectConstant(written, item.id, path_of(names.catalog, item), suffix)
        # The statement may create the relation: see with_relations_qualified().
        return r.ObjectConstant(written, 0, ("", text)) if kind == "regclass" else written

    # ---------------------------------------------------------------- functions, operators, types

    def _put_name(self, first: int, path: Sequence[str], item: SchemaObject | None, extension: str = "") -> None:
        span = self.edits.name(first, len(path))
        written, plain = self.edits.written(*span), quote_ident(path[-1])
        built_in = r.BuiltIn(written, written if len(path) == 1 else plain, ("", plain), extension)
        self.edits.replace(*span, built_in if item is None else self._name(item, written))

    def _call(self, body: pg.FuncCall) -> None:
        edits, path, item = self.edits, names_of(body["funcname"]), self.meanings.objects.get(body)
        constant = body["args"][0].get("A_Const", {}) if "args" in body else {}
        if item is None and "sval" in constant and any(one.names_relation for one in overloads(path[-1])):
            self._object_constant(constant, "regclass")
        if path[0] in ("pg_catalog", "information_schema") and len(path) > 1:  # also syntax such as AT TIME ZONE
            return
        homes = [one for one in extensions_with_function(path[-1]) if one in self.names.extensions]
        extension = extension_used_by(self.meanings.values.get(body)) or next(iter(homes), "")
        first = edits.at(body["location"])
        self._put_name(first, path, item, extension or EXTENSION_OF_TYPE.get(path[-1], ""))
        last = edits.name(first, len(path))[1]
        for node in body.get("args", ()) if item is not None else ():
            first = last + 2 + (edits.word(last + 2) in ("DISTINCT", "ALL", "VARIADIC"))
            last = edits.end_of_item(first)
            value = node["NamedArgExpr"]["arg"] if "NamedArgExpr" in node else node
            number = self.meanings.parameters.get(value)
            if item is not None and number and (span := (first, last) if value is node else edits.span(value)):
                edits.before(span[0], r.Conversion("", item.id))
                edits.after(span[1], r.Conversion("", item.id, number))

    def _operator(self, node: pg.Node, body: pg.A_Expr | pg.SubLink) -> None:
        """Resolves the operator of an A_Expr or a SubLink, if it is a user's or an extension's."""
        edits, item, is_link = self.edits, self.meanings.objects.get(body), "subLinkType" in body
        extension = extension_used_by(self.meanings.values.get(body)) if body.get("kind") == "AEXPR_OP" else ""
        path, first = names_of(body.get("name") or body.get("operName") or []), edits.at(body.get("location"))
        compared = "" if item or extension else self._compared_type(node, path)
        extension = extension or EXTENSION_OF_TYPE.get(compared, "")
        if item is None and not extension:
            if not is_link and self._implies_citext(node["A_Expr"]):
                edits.before(first, r.ImpliedOperator("", "citext"))
            return
        word = edits.word(first)
        last = edits.closing(first) if word == "OPERATOR" else first + (word == "NOT")
        is_in = not path or body.get("kind") == "AEXPR_IN"
        whole: pg.Node = node
        if is_in and is_link and word == "NOT":  # the parser puts a NOT around it
            whole = {"BoolExpr": {"boolop": "NOT_EXPR", "args": [node], "location": body["location"]}}
        span = edits.span(whole) if is_in or word in _WITH_OWN_PRECEDENCE else ()
        if (is_in and item is not None) or span is None:
            if item is None:
                return
            spelled = f"OPERATOR({'.'.join(path_of(self.names.catalog, item))})"
            raise FeatureNotSupported(f"in DDL, write this use of a user's operator as a {spelled} b")

        def bracket(text: str) -> str | r.Piece:
            return r.BuiltIn("", "", (text,), extension) if item is None else text

        written = edits.written(first, last)
        rest = f"{path[-1]})" if not is_in else "<>) ALL" if word == "NOT" else "=) ANY"
        name = r.BuiltIn(written, written if word != "OPERATOR" else f"OPERATOR({rest}", ("OPERATOR(", rest), extension)
        if is_in and span and not is_link:
            edits.replace(last + 1, last + 1, r.BuiltIn("(", "(", ("(ARRAY[",), extension))
            edits.replace(span[1], span[1], r.BuiltIn(")", ")", ("]::", f"{compared}[])"), extension))
        edits.replace(first, last, name if item is None else self._name(item, written))
        if span:  # OPERATOR() has another precedence
            is_quantified = is_link or is_in or body.get("kind") in ("AEXPR_OP_ANY", "AEXPR_OP_ALL")
            edits.before(span[0], bracket("((" if span[0] < first else "("))
            edits.after(span[1], bracket(")" if is_quantified else "))"))
            if span[0] < first:
                edits.after(first - 1, bracket(")"))
            if not is_quantified:
                edits.before(last + 1, bracket("("))

    def _compared_type(self, node: pg.Node, path: Sequence[str]) -> str:
        """Returns the type of an extension whose values an operator compares, if any. Here all types share these
        operators. In PostgreSQL, without the schema, those of text would silently stand in for those of citext."""
        if path and path[-1] not in _SHARED:
            return ""
        if (use := node.get("A_Expr")) is None:
            link = node["SubLink"]
            targets = link["subselect"]["SelectStmt"].get("targetList", ())
            sides = [link["testexpr"], targets[0]["ResTarget"]["val"]] if "testexpr" in link and targets else []
        elif use["kind"] not in _WITH_OPERATOR or "lexpr" not in use or _has_escape(use["rexpr"]):
            return ""
        else:
            sides = [use["lexpr"], *(use["rexpr"]["List"]["items"] if "List" in use["rexpr"] else [use["rexpr"]])]
        values = [self.meanings.values.get(part(one)[1]) for one in sides if "A_Const" not in one]
        types = [None if value is None else value.type for value in values]
        if use is not None and use["kind"] in ("AEXPR_OP_ANY", "AEXPR_OP_ALL") and "A_Const" not in use["rexpr"]:
            types[-1] = types[-1] and types[-1].element
        found = {"" if type_ is None or type_.element else type_.name for type_ in types}
        return found.pop() if len(found) == 1 else ""

    def _implies_citext(self, use: pg.A_Expr) -> bool:
        """Whether it compares values of citext by an operator that has no place for a schema."""
        sides = [use[side] for side in ("lexpr", "rexpr") if side in use]
        sides = [one for side in sides for one in (side["List"]["items"] if "List" in side else [side])]
        fields = [field for side in sides for field in side.get("RowExpr", {}).get("args", ())]
        if use["kind"] in _WITH_OPERATOR and not _has_escape(use["rexpr"]):
            sides = []
        values = [self.meanings.values.get(part(one)[1]) for one in (*sides, *fields)]
        return any(value is not None and value.type.name == "citext" for value in values)

    def _typed(self, body: pg.TypeCast | pg.ColumnDef) -> None:
        names, type_name = self.names, body["typeName"]
        path = names_of(type_name["names"])
        if is_built_in(type_name) or name_of_type(type_name) in STANDARD_DOMAINS or path[:-1] == ["pg_catalog"]:
            return
        item: SchemaObject | None = names.enumeration(path) or names.domain(path) or names.composite(path)
        if item is None and (of_range := names.range_type(path)) is not None:
            item = of_range.user_type
        if item is not None or path[-1] in EXTENSION_OF_TYPE:
            self._put_name(self.edits.at(type_name["location"]), path, item, EXTENSION_OF_TYPE.get(path[-1], ""))

    def _defined_column(self, body: pg.ColumnDef) -> None:
        self._typed(body)
        if "collClause" in body:
            self._collation(body["collClause"])

    def _collation(self, body: pg.CollateClause) -> None:
        if self.names.catalog.get((collation := self.names.collation(body["collname"])).id) == collation:
            self._put_name(self.edits.at(body["location"]) + 1, names_of(body["collname"]), collation)


def _has_escape(pattern: pg.Node) -> bool:
    return "FuncCall" in pattern and names_of(pattern["FuncCall"]["funcname"])[-1] == "like_escape"


def _is_star(node: pg.Node) -> bool:
    steps = node.get("ColumnRef", {}).get("fields") or node.get("A_Indirection", {}).get("indirection")
    return steps is not None and "A_Star" in steps[-1]


_METHODS: dict[str, Callable[[Resolver, Any], None]] = {
    "SelectStmt": Resolver._select,
    "InsertStmt": Resolver._returning,
    "UpdateStmt": Resolver._returning,
    "DeleteStmt": Resolver._returning,
    "RowExpr": Resolver._row,
    "JoinExpr": Resolver._join,
    "RangeSubselect": Resolver._subquery,
    "RangeFunction": Resolver._function_in_from,
    "CommonTableExpr": Resolver._common_table,
    "ColumnRef": Resolver._column,
    "A_Indirection": Resolver._indirection,
    "A_Const": Resolver._constant,
    "FuncCall": Resolver._call,
    "TypeCast": Resolver._typed,
    "ColumnDef": Resolver._defined_column,
    "CollateClause": Resolver._collation,
}
