"""Rows as values: (a, b), ROW(a, b), a whole row by the name of its relation, and subqueries of several columns.

Two rows that are written out are compared part by part. Any other row is one value of a composite type
(query/values/records.py), whose NULL fields are equal to each other.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.binding.binders import BY_BYTES, BaseExpressionBinder
from phantomdb.frontends.sql.binding.json import calls as json_calls
from phantomdb.frontends.sql.binding.scope import Relation
from phantomdb.frontends.sql.syntax.parse import kind_of, location_of, names_of, text_of
from phantomdb.query.errors import (
    CannotCoerce,
    DatatypeMismatch,
    FeatureNotSupported,
    SyntaxFailure,
    UndefinedTable,
    WrongObjectType,
)
from phantomdb.query.plans import plan
from phantomdb.query.plans.facts import EFFECTS, VOLATILE, facts, is_dynamic_comparison
from phantomdb.query.values import BOOL, INT, TEXT, Type, record
from phantomdb.query.values.coercion import category, same_shape, without_parameters

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

MANY_ROWS = 50  # of a list: fewer are compared one by one
_UNEQUAL = "unequal number of entries in row expressions"


class RowBinder:
    """Binds the rows of one BaseExpressionBinder."""

    def __init__(self, binder: BaseExpressionBinder) -> None:
        self.binder, self.builder = binder, binder.builder

    def subquery_comparison(self, operator: str, quantifier: str, left: pg.Node, query: pg.Node) -> plan.Expression:
        """Binds a comparison with ANY or ALL rows of `query`, the subselect of a SubLink."""
        row = self.values(left)
        values = row if row is not None else [self.binder.bind(left)]
        bound = self.binder.queries.subquery(query, self.binder)
        if parts_of(left) is None and len(bound.columns) == 1 and bound.columns[0].type.composite is not None:
            values = [self.binder.bind(left)]  # the name of a relation, beside whole rows
        if len(bound.columns) != len(values):
            raise SyntaxFailure(
                f"subquery has too {'many' if len(bound.columns) > len(values) else 'few'} columns",
                position=location_of(query),
            )
        if operator in BY_BYTES:
            values = [self.binder.by_bytes(operator, value, location_of(left)) for value in values]
            operator = BY_BYTES[operator]
        node, outputs, lefts = bound.plan, [], []
        items = []
        for value, column in zip(values, bound.columns, strict=True):
            # A quoted literal there is a text in PostgreSQL. Beside another category it takes the type of `value`.
            is_text_taken = category(value.type) == "text" and value.type.enumeration is None and column.type == TEXT
            other = column if is_text_taken else self.binder.queries.untyped.get(column.id, column)
            compared = self.builder.compare(operator, value, other, location_of(left))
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

    def among(self, row: pg.Node, items: Sequence[pg.Node]) -> plan.Expression:
        """Binds the test whether a row is one of a list: (a, b) IN ((1, 2), (3, 4))."""
        with self.binder.queries.repeating(len(items) + 1):
            left, parts = self.values(row) or [], [parts_of(item) for item in items]
        if len(items) == 1 or any(
            part is None or len(part) != len(left) or not all(map(_is_constant, part)) for part in parts
        ):
            tests = [self.comparison("=", row, item) for item in items]
            return tests[0] if len(tests) == 1 else plan.Call(BOOL, "or", tuple(tests))
        rows = [self.binder.bind_all(part) for part in parts if part is not None]
        unified = [
            self.builder.unify([value, *others], "IN", location_of(row))
            for value, others in zip(left, zip(*rows, strict=True), strict=True)
        ]
        lefts = tuple(values[0] for values in unified)
        candidates = zip(*(values[1:] for values in unified), strict=True)
        test: plan.Expression
        if len(items) < MANY_ROWS:
            test = plan.Call(
                BOOL,
                "or",
                tuple(
                    plan.Call(
                        BOOL,
                        "and",
                        tuple(
                            self.builder.compare("=", *pair, location_of(row))
                            for pair in zip(lefts, values, strict=True)
                        ),
                    )
                    for values in candidates
                ),
            )
        else:  # looked up as the rows of VALUES are
            columns = tuple(self.builder.column(value.type, f"column{number}") for number, value in enumerate(lefts, 1))
            test = plan.Subquery(
                BOOL, plan.SubqueryKind.ANY, plan.Values(columns, tuple(candidates)), columns, "=", lefts
            )
        if not isinstance(lefts[0], plan.Column):
            return test
        # Redundant, but a key or an index can serve it.
        return plan.Call(BOOL, "and", (plan.Call(BOOL, "in", tuple(unified[0])), test))

    def whole(self, node: pg.Node) -> Relation | None:
        """Returns the relation of FROM that is named in place of a value."""
        fields = node["ColumnRef"]["fields"] if "ColumnRef" in node else []
        if len(fields) == 2 and "A_Star" in fields[1]:  # t.*
            fields = fields[:1]
        if len(fields) != 1 or "String" not in fields[0]:
            return None
        relation = self.binder.scope.whole_row(text_of(fields[0]))
        if relation is not None and (meanings := self.binder.queries.meanings) is not None:
            meanings.scopes[node["ColumnRef"]] = self.binder.scope
        if relation is not None and relation.document is not None:
            self.binder.queries.names.fields.are_decisive = True
        return relation

    def values(self, node: pg.Node) -> list[plan.Expression] | None:
        """Returns the parts of a row: (a, b), ROW(a, b), or all columns of a relation by its name."""
        if (parts := parts_of(node)) is not None:
            return self._parts(parts)
        relation = self.whole(node)
        return None if relation is None else [column for _, column in relation.columns]

    def _parts(self, nodes: Sequence[pg.Node]) -> list[plan.Expression]:
        """Returns the parts of ROW(a, t.*)."""
        values: list[plan.Expression] = []
        for node in nodes:
            value = self.binder.bind(node)
            values += self.builder.parts(value).fields if _has_star(node) else [value]
        return values

    def starred(self, node: pg.Node) -> plan.Expression | None:
        """Returns the row of (expression).* or of a routine's variable.*, or None if it is something else."""
        if not _has_star(node):
            return None
        if "A_Indirection" in node:
            return self.binder.bind(node)
        variables, names = self.binder.queries.variables, names_of(node["ColumnRef"]["fields"][:-1])
        row = variables.resolve(self.binder.scope, names) if variables is not None and names else None
        if row is not None and row.type.composite is None:
            raise WrongObjectType(f'"{".".join(names)}" is not a row', position=location_of(node))
        return row

    def expanded(self, nodes: list[pg.Node]) -> list[pg.Node]:
        """Returns the nodes with one for each field in the place of a row with a star, as in VALUES (NEW.*)."""
        if not any("ColumnRef" in node or "A_Indirection" in node for node in nodes):
            return nodes
        expanded: list[pg.Node] = []
        for node in nodes:
            if not _has_star(node) or (composite := self.binder.bind(node).type.composite) is None:
                expanded.append(node)
            else:
                expanded += [
                    {"A_Indirection": {"arg": node, "indirection": [{"String": {"sval": name}}]}}
                    for name in composite.names
                ]
        return expanded

    def of_star(self, names: list[str], position: int | None) -> plan.Expression:
        """Binds t.* where a single value is expected."""
        relation = self.binder.scope.relation(names[-2], "".join(names[-3:-2]), position) if len(names) > 1 else None
        if relation is None:
            raise (
                UndefinedTable(f'missing FROM-clause entry for table "{names[-2]}"', position=position)
                if len(names) > 1
                else SyntaxFailure("* is not allowed here", position=position)
            )
        return self.of_relation(relation)

    def of_relation(self, relation: Relation) -> plan.Expression:
        """Returns a whole row. The side of an outer join that has no row gives NULL."""
        names = self.binder.queries.names
        names.fields.are_decisive |= relation.document is not None
        values = [column for _, column in relation.columns]
        type_ = record([name for name, _ in relation.columns], [value.type for value in values])
        own = None if relation.table is None else names.catalog.composite(relation.table)
        if own is not None and type_ == record(own.names, own.types):
            type_ = own.type
        return self.builder.row(type_, values, self._is_missing(relation))

    def _is_missing(self, relation: Relation) -> plan.Expression:
        return self.test(relation.presence, False) if relation.presence else plan.FALSE

    def constructed(self, nodes: Sequence[pg.Node]) -> plan.Expression:
        """Binds ROW(a, b), whose fields are f1, f2, ..."""
        values = self._parts(nodes)
        return self.builder.row(
            record(
                [f"f{number}" for number in range(1, len(values) + 1)],
                [self.builder.resolve_type(value).type for value in values],
            ),
            values,
        )

    def as_type(self, row: plan.Expression, type_: Type, position: int | None) -> plan.Expression:
        """Binds ROW(a, b)::type. May raise CannotCoerce."""
        assert type_.composite is not None
        fields, types = self.builder.parts(row).fields, type_.composite.types
        if len(fields) != len(types):
            raise CannotCoerce(
                f"cannot cast type record to {type_}",
                position=position,
                detail=f"Input has too {'many' if len(fields) > len(types) else 'few'} columns.",
            )
        return self.builder.row(
            type_,
            [self.builder.cast(field, target, position=position) for field, target in zip(fields, types, strict=True)],
        )

    def of_subquery(self, query: pg.Node, count: int, *, is_compared: bool = False) -> list[plan.Expression]:
        """Returns (SELECT a, b, ...) as one scalar subquery for each column; it is bound anew for each, so that each
        has numbers of its own. Those of a volatile query share one run, except in a stored definition, or if they name
        an outer row in a comparison, whose parts the planner may test in any order."""
        scalars: list[plan.Expression] = []
        for index in range(count):
            with self.binder.queries.repeating(count):
                bound = self.binder.queries.resolve_types(self.binder.queries.subquery(query, self.binder))
            if len(bound.columns) != count:
                raise SyntaxFailure(
                    f"subquery has too {'many' if len(bound.columns) > count else 'few'} columns",
                    position=location_of(query),
                )
            about, columns = facts(bound.plan), bound.columns
            may_share = self.binder.queries.names.runs_as is not None and not (is_compared and about.columns)
            if may_share and about.traits & VOLATILE:
                return [
                    plan.Subquery(own.type, plan.SubqueryKind.SCALAR, bound.plan, (*columns[at:], *columns[:at]))
                    for at, own in enumerate(columns)
                ]
            column = columns[index]
            scalars.append(plan.Subquery(column.type, plan.SubqueryKind.SCALAR, bound.plan, (column,)))
        return scalars

    def comparison(self, operator: str, left: pg.Node, right: pg.Node) -> plan.Expression:
        """Binds (a, b) < (c, d), which the first parts that differ decide."""
        with self.binder.queries.repeating(1 if operator in ("=", "<>") else 2):
            lefts, rights = self.values(left), self.values(right)
        if lefts is not None and rights is None and (query := subquery_of(right)) is not None:
            rights = self.of_subquery(query, len(lefts), is_compared=True)
        if lefts is None or rights is None or len(lefts) != len(rights):
            raise SyntaxFailure(_UNEQUAL)
        return self._compared(operator, list(zip(lefts, rights, strict=True)))

    def _compared(self, operator: str, pairs: list[tuple[plan.Expression, plan.Expression]]) -> plan.Expression:
        builder = self.builder
        if not pairs:
            raise FeatureNotSupported("cannot compare rows of zero length")
        if operator in ("=", "<>"):
            equal = builder.both(*[builder.compare("=", a, b) for a, b in pairs])
            assert equal is not None
            return equal if operator == "=" else builder.negate(equal)
        strict = operator[0]
        result: plan.Expression = builder.compare(operator, *pairs[-1])
        for a, b in reversed(pairs[:-1]):
            decided = builder.compare(strict, a, b)
            runs_now = self.binder.queries.names.runs_as is not None  # older releases could not read it in a definition
            if runs_now and _is_volatile(a, b) and not is_dynamic_comparison(decided):  # each is computed once
                less, greater = (plan.TRUE, plan.FALSE) if strict == "<" else (plan.FALSE, plan.TRUE)
                place = builder.call("order of", decided.arguments)
                result = plan.Call(BOOL, "choice", (place, less, result, greater, plan.Literal(BOOL, None)))
            else:
                _refuse_effects(a, b)
                result = plan.Call(BOOL, "or", (decided, plan.Call(BOOL, "and", (builder.compare("=", a, b), result))))
        return result

    def _volatile_pair(self, left: plan.Expression, right: plan.Expression) -> list[plan.Expression] | None:
        """Returns two rows in one type if one is volatile, and so must not be computed for each field; else None."""
        one, other = left.type.composite, right.type.composite
        if not (one and other and _is_volatile(left, right)) or len(one.types) != len(other.types):
            return None
        if not all(map(same_shape, one.types, other.types)):
            return None
        common = record(one.names, list(map(without_parameters, one.types)))
        return [plan.Cast(common, plan.Cast(TEXT, row, True), True) for row in (left, right)]

    def compared_whole(
        self, operator: str, left: plan.Expression, right: plan.Expression, position: int | None
    ) -> plan.Expression:
        """Compares values of composite types. A NULL field equals another one, and comes after all values."""
        builder = self.builder
        if left.type.composite is None or right.type.composite is None:
            left, right = builder.operands(operator, [left, right], position)
        is_stored = left.type == right.type and plan.Column in (type(left), type(right))  # an index may serve it
        if is_stored or left.type.composite is None:  # or beside a field of a collection
            return builder.compare(operator, left, right, position)
        if (pair := self._volatile_pair(left, right)) is not None:
            return builder.compare(operator, pair[0], pair[1], position)
        one, other = builder.parts(left), builder.parts(right)
        if len(one.fields) != len(other.fields):
            raise DatatypeMismatch("cannot compare record types with different numbers of columns", position=position)
        result: plan.Expression = plan.TRUE if "=" in operator else plan.FALSE
        pairs = list(zip(one.fields, other.fields, strict=True))
        if operator in ("=", "<>"):
            differ = self._any_differs(pairs)
            result = differ if operator == "<>" else builder.negate(differ)
        elif pairs:
            result = builder.case(
                [
                    (
                        self._any_differs([(a, b)]),
                        builder.call(
                            "coalesce",
                            [builder.compare(operator[0], a, b), self.test([b if operator[0] == "<" else a], False)],
                        ),
                    )
                    for a, b in pairs
                ],
                result,
            )
        missing = plan.Call(BOOL, "or", (one.is_null, other.is_null))
        return plan.Case(BOOL, ((missing, plan.Literal(BOOL, None)),), result)

    def _any_differs(self, pairs: Sequence[tuple[plan.Expression, plan.Expression]]) -> plan.Expression:
        tests = [
            self.differ(a, b)
            if a.type.composite and b.type.composite
            else self.builder.call("is distinct from", [a, b])
            for a, b in pairs
        ]
        return plan.Call(BOOL, "or", tuple(tests)) if tests else plan.FALSE

    def test(self, values: Sequence[plan.Expression], is_negated: bool) -> plan.Expression:
        """Returns IS NULL of a row, which holds if all values are NULL, or IS NOT NULL, which holds if none is."""
        name = "is not null" if is_negated else "is null"
        tests = tuple(plan.Call(BOOL, name, (self.builder.resolve_type(value),)) for value in values)
        return plan.Call(BOOL, "and", tests) if tests else plan.TRUE

    def test_whole(self, row: plan.Expression, is_negated: bool) -> plan.Expression:
        """Returns test() of a value of a composite type. A volatile value is computed once, not for each field."""
        fields = self.builder.parts(row).fields
        if _is_volatile(row) and self.binder.queries.names.runs_as is not None:  # as in _compared()
            nulls = plan.Call(INT, "null fields", (row,))
            return self.builder.compare("=", nulls, plan.Literal(INT, 0 if is_negated else len(fields)))
        _refuse_effects(row)
        return self.test(fields, is_negated)

    def differ(self, left: plan.Expression, right: plan.Expression) -> plan.Expression:
        """Binds IS DISTINCT FROM of values of composite types."""
        if (pair := self._volatile_pair(left, right)) is not None:
            return self.builder.call("is distinct from", pair)
        one, other = self.builder.parts(left), self.builder.parts(right)
        if len(one.fields) != len(other.fields):
            raise SyntaxFailure(_UNEQUAL)
        nulls = [] if one.is_null == other.is_null else [(one.is_null, other.is_null)]
        return self._any_differs([*zip(one.fields, other.fields, strict=True), *nulls])

    def as_json(self, node: pg.Node, function: str) -> plan.Expression | None:
        """Returns a row that is named or written out, as an object of the type that `function` gives. Returns None if
        it is no row."""
        row = self.binder.bind(node) if kind_of(node) in ("RowExpr", "ColumnRef") else None
        if row is None or row.type.composite is None:
            return None
        fields, is_null = self.builder.parts(row)
        values = list(map(self.builder.resolve_type, fields))
        document = json_calls.of_fields(self.builder, function, row.type.composite.names, values)
        return (
            document
            if is_null == plan.FALSE
            else self.builder.case([(is_null, plan.Literal(document.type, None))], document)
        )

    def aggregated(self, name: str, node: pg.Node, is_distinct: bool) -> plan.Expression:
        """Binds the argument of an aggregate. count(t) skips the rows that an outer join lacks."""
        if name == "count" and not is_distinct and (relation := self.whole(node)) is not None:
            missing = self._is_missing(relation)
            return self.builder.case([(missing, self.builder.literal(None))], self.builder.literal(1))
        return self.binder.bind(node)


def _is_volatile(*values: plan.Expression) -> bool:
    return any(facts(value).traits & VOLATILE for value in values)


def _refuse_effects(*values: plan.Expression) -> None:
    """Raises FeatureNotSupported if values that a plan computes several times write, or draw from a sequence."""
    if any(facts(value).traits & EFFECTS for value in values):
        raise FeatureNotSupported("this test of a row would repeat the effects of a call; compute the row in FROM")


def parts_of(node: pg.Node) -> list[pg.Node] | None:
    """Returns the parts of (a, b) or ROW(a, b)."""
    return node["RowExpr"].get("args", []) if "RowExpr" in node else None


def subquery_of(node: pg.Node) -> pg.Node | None:
    """Returns the query of (SELECT ...) as a value."""
    if kind_of(node) != "SubLink" or node["SubLink"]["subLinkType"] != "EXPR_SUBLINK":
        return None
    return node["SubLink"]["subselect"]


def _has_star(node: pg.Node) -> bool:
    """Returns whether the node is t.* or (expression).*."""
    steps = node["ColumnRef"]["fields"] if "ColumnRef" in node else node.get("A_Indirection", {}).get("indirection")
    return steps is not None and "A_Star" in steps[-1]


def _is_constant(node: pg.Node) -> bool:
    """Returns whether the node is a constant or a parameter, with or without a cast."""
    return "A_Const" in node or "ParamRef" in node or ("TypeCast" in node and _is_constant(node["TypeCast"]["arg"]))
