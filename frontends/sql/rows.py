"""Rows as values: (a, b), ROW(a, b), a whole row by the name of its relation, and subqueries of several columns.

Rows have no type of their own. They can be compared part by part, tested for NULL and turned into JSON; as a value, a
row is the text that PostgreSQL prints for it: (1,"a b",t).
"""
from __future__ import annotations

from collections.abc import Sequence

from phantomdb.core.query import plan
from phantomdb.core.query.errors import SyntaxFailure
from phantomdb.core.values import BOOL, TEXT
from phantomdb.frontends.sql.binders import BaseExpressionBinder
from phantomdb.frontends.sql.parse import Node, kind_of, location_of, text_of
from phantomdb.frontends.sql.scope import Relation

MANY_ROWS = 50                           # of a list: fewer are compared one by one
_UNEQUAL = "unequal number of entries in row expressions"


class RowBinder:
    """Binds the rows of one BaseExpressionBinder."""

    def __init__(self, binder: BaseExpressionBinder) -> None:
        self.binder, self.builder = binder, binder.builder

    def subquery_comparison(self, operator: str, quantifier: str, left: Node, query: Node) -> plan.Expression:
        """`query`: the subselect of a SubLink."""
        row = self.values(left)
        values = row if row is not None else [self.binder.bind(left)]
        bound = self.binder.queries.subquery(query, self.binder)
        if len(bound.columns) != len(values):
            raise SyntaxFailure(f"subquery has too {'many' if len(bound.columns) > len(values) else 'few'} columns",
                                position=location_of(query))
        node, outputs, lefts = bound.plan, [], []
        items = []
        for value, column in zip(values, bound.columns, strict=True):
            compared = self.builder.compare(operator, value, self.binder.queries.untyped.get(column.id, column),
                                            location_of(left))
            first, second = compared.arguments
            lefts.append(first)
            if second is not column:
                output = self.builder.column(second.type, column.name)
                items.append(plan.Item(output, second))
                outputs.append(output)
            else:
                items.append(plan.Item(column, column))
                outputs.append(column)
        if any(item.column is not item.expression for item in items):
            # the columns that stay keep their numbers
            node = plan.Project(node, tuple(items))
        kind = plan.SubqueryKind.ANY if quantifier == "any" else plan.SubqueryKind.ALL
        return plan.Subquery(BOOL, kind, node, tuple(outputs), operator, tuple(lefts))

    def among(self, row: Node, items: Sequence[Node]) -> plan.Expression:
        """Whether a row is one of a list: (a, b) IN ((1, 2), (3, 4))."""
        left, parts = self.values(row) or [], [parts_of(item) for item in items]
        if len(items) == 1 or any(part is None or len(part) != len(left) or not all(map(_is_constant, part))
                                  for part in parts):
            tests = [self.comparison("=", row, item) for item in items]
            return tests[0] if len(tests) == 1 else plan.Call(BOOL, "or", tuple(tests))
        rows = [self.binder.bind_all(part) for part in parts if part is not None]
        unified = [self.builder.unify([value, *others], "IN", location_of(row))
                   for value, others in zip(left, zip(*rows, strict=True), strict=True)]
        lefts = tuple(values[0] for values in unified)
        candidates = zip(*(values[1:] for values in unified), strict=True)
        test: plan.Expression
        if len(items) < MANY_ROWS:
            test = plan.Call(BOOL, "or", tuple(plan.Call(BOOL, "and", tuple(
                self.builder.compare("=", *pair, location_of(row)) for pair in zip(lefts, values, strict=True)))
                for values in candidates))
        else:                                                # looked up as the rows of VALUES are
            columns = tuple(self.builder.column(value.type, f"column{number}") for number, value in enumerate(lefts, 1))
            test = plan.Subquery(BOOL, plan.SubqueryKind.ANY, plan.Values(columns, tuple(candidates)), columns, "=",
                                 lefts)
        if not isinstance(lefts[0], plan.Column):
            return test
        # Redundant, but a key or an index can serve it.
        return plan.Call(BOOL, "and", (plan.Call(BOOL, "in", tuple(unified[0])), test))

    def whole(self, node: Node) -> Relation | None:
        """The relation of FROM that is named in place of a value."""
        fields = node["ColumnRef"]["fields"] if "ColumnRef" in node else []
        if len(fields) == 2 and "A_Star" in fields[1]:       # t.*
            fields = fields[:1]
        if len(fields) != 1 or "String" not in fields[0]:
            return None
        relation = self.binder.scope.whole_row(text_of(fields[0]))
        if relation is not None and relation.document is not None:
            self.binder.queries.names.fields.are_decisive = True
        return relation

    def values(self, node: Node) -> list[plan.Expression] | None:
        """The parts of a row: (a, b), ROW(a, b), or all columns of a relation by its name."""
        if (parts := parts_of(node)) is not None:
            return self._parts(parts)
        relation = self.whole(node)
        return None if relation is None else [column for _, column in relation.columns]

    def _parts(self, nodes: Sequence[Node]) -> list[plan.Expression]:
        """The parts of ROW(a, t.*)."""
        values: list[plan.Expression] = []
        for node in nodes:
            fields = node["ColumnRef"]["fields"] if "ColumnRef" in node else [{}]
            relation = self.whole(node) if "A_Star" in fields[-1] else None
            values += [self.binder.bind(node)] if relation is None else [column for _, column in relation.columns]
        return values

    def as_text(self, node: Node) -> plan.Expression:
        """A row where a single value is expected."""
        parts, relation = parts_of(node), self.whole(node)
        if parts is None and relation is None:
            raise SyntaxFailure("* is not allowed here", position=location_of(node))
        values = self._parts(parts) if parts is not None else [column for _, column in relation.columns] \
            if relation is not None else []
        texts = []
        for value in map(self.builder.settle, values):
            text = self.builder.cast(value, TEXT)
            texts.append(self.builder.call("left", [text, self.builder.literal(1)]) if value.type == BOOL else text)
        record = self.builder.call("record", [self.builder.array(texts)])
        if relation is None:
            return record
        missing = self.builder.cast(self.builder.literal(None), TEXT)
        return self.builder.case([(self.test(values, False), missing)], record)

    def of_subquery(self, query: Node, count: int) -> list[plan.Expression]:
        """(SELECT a, b, ...) as one scalar subquery for each column; it is bound anew for each, so that each has
        numbers of its own."""
        scalars: list[plan.Expression] = []
        for index in range(count):
            bound = self.binder.queries.settled(self.binder.queries.subquery(query, self.binder))
            if len(bound.columns) != count:
                raise SyntaxFailure(f"subquery has too {'many' if len(bound.columns) > count else 'few'} columns",
                                    position=location_of(query))
            column = bound.columns[index]
            scalars.append(plan.Subquery(column.type, plan.SubqueryKind.SCALAR, bound.plan, (column,)))
        return scalars

    def is_row(self, node: Node) -> bool:
        return parts_of(node) is not None or self.whole(node) is not None

    def comparison(self, operator: str, left: Node, right: Node) -> plan.Expression:
        """(a, b) < (c, d): by the first parts that differ."""
        lefts, rights = self.values(left), self.values(right)
        if lefts is not None and rights is None and (query := subquery_of(right)) is not None:
            rights = self.of_subquery(query, len(lefts))
        if lefts is None or rights is None or len(lefts) != len(rights):
            raise SyntaxFailure(_UNEQUAL)
        return self._compared(operator, list(zip(lefts, rights, strict=True)))

    def _compared(self, operator: str, pairs: list[tuple[plan.Expression, plan.Expression]]) -> plan.Expression:
        builder = self.builder
        if operator in ("=", "<>"):
            equal = builder.both(*[builder.compare("=", a, b) for a, b in pairs])
            assert equal is not None
            return equal if operator == "=" else builder.negate(equal)
        strict = operator[0]
        result: plan.Expression = builder.compare(operator, *pairs[-1])
        for a, b in reversed(pairs[:-1]):
            tail = plan.Call(BOOL, "and", (builder.compare("=", a, b), result))
            result = plan.Call(BOOL, "or", (builder.compare(strict, a, b), tail))
        return result

    def test(self, values: list[plan.Expression], is_negated: bool) -> plan.Expression:
        """IS NULL: all are; IS NOT NULL: none is."""
        name = "is not null" if is_negated else "is null"
        return plan.Call(BOOL, "and", tuple(plan.Call(BOOL, name, (self.builder.settle(value),)) for value in values))

    def differ(self, left: Node, right: Node) -> plan.Expression | None:
        """IS DISTINCT FROM of rows; None: the operands are not rows."""
        lefts, rights = self.values(left), self.values(right)
        if lefts is None or rights is None:
            return None
        if len(lefts) != len(rights):
            raise SyntaxFailure(_UNEQUAL)
        return plan.Call(BOOL, "or", tuple(self.builder.call("is distinct from", [a, b])
                                           for a, b in zip(lefts, rights, strict=True)))

    def as_json(self, node: Node) -> plan.Expression | None:
        """A row as an object, the parts of ROW(...) as f1, f2, ...; None: it is not a row."""
        if (parts := parts_of(node)) is not None:
            return self._object([(f"f{number}", value) for number, value in enumerate(self._parts(parts), 1)])
        relation = self.whole(node)
        if relation is None:
            return None
        document = self._object(relation.columns)
        # the side of an outer join that has no row gives NULL
        missing = self.test([column for _, column in relation.columns], False)
        return self.builder.case([(missing, self.builder.cast(self.builder.literal(None), document.type))], document)

    def _object(self, named: Sequence[tuple[str, plan.Expression]]) -> plan.Expression:
        arguments: list[plan.Expression] = []
        for name, value in named:
            arguments += [plan.Literal(TEXT, name), self.builder.settle(value)]
        return self.builder.call("jsonb_build_object", arguments)

    def aggregated(self, name: str, node: Node, is_distinct: bool) -> plan.Expression:
        """The argument of an aggregate. json_agg(t) takes whole rows; count(t) skips those that an outer join lacks."""
        if name in ("json_agg", "jsonb_agg"):
            row = self.as_json(node)
            return self.binder.bind(node) if row is None else row
        if name == "count":
            if (parts := parts_of(node)) is not None:        # a row is never NULL, and equal if its parts are
                return self.builder.call("jsonb_build_array", [self.builder.settle(value)
                                                               for value in self._parts(parts)])
            relation = self.whole(node)
            if relation is not None and not is_distinct:
                missing = self.test([column for _, column in relation.columns], False)
                return self.builder.case([(missing, self.builder.literal(None))], self.builder.literal(1))
        return self.binder.bind(node)


def parts_of(node: Node) -> list[Node] | None:
    """The parts of (a, b) or ROW(a, b)."""
    return node["RowExpr"].get("args", []) if "RowExpr" in node else None


def subquery_of(node: Node) -> Node | None:
    """The query of (SELECT ...) as a value."""
    if kind_of(node) != "SubLink" or node["SubLink"]["subLinkType"] != "EXPR_SUBLINK":
        return None
    query: Node = node["SubLink"]["subselect"]
    return query


def _is_constant(node: Node) -> bool:
    """A constant or a parameter, with or without a cast."""
    return "A_Const" in node or "ParamRef" in node or ("TypeCast" in node and _is_constant(node["TypeCast"]["arg"]))
