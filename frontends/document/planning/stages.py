"""Stages of a pipeline as nodes of a plan.

    {"$match": ...} {"$lookup": ...} {"$unwind": ...} {"$group": ...} {"$project": ...} {"$sort": ...} {"$limit": 9}
     Filter                           Join             Aggregate         kept            Sort           Limit
                                                                          |
                        over the few remaining documents:                 +--> the stage itself

The plan does not compute the results of stages that turn one document into another ($project, $set, $unset, $lookup):
it only tracks their effect on fields that later stages use. At the end it gives the documents from before these stages
(those of the collection by their row keys, or those of the last $group), and the stages themselves run over them. So a
plan pays if few documents remain, and it ends after the last stage that leaves few: $group, $count, $limit."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from msgspec import Struct
from msgspec.structs import replace

from phantomdb.frontends.document.column_order import TypedDirection
from phantomdb.frontends.document.operands import whole
from phantomdb.frontends.document.planning.expressions import Expressions, quotient
from phantomdb.frontends.document.planning.values import (
    NAN,
    NUMBERS,
    TYPES,
    Absence,
    Binding,
    LookupMatches,
    Mixed,
    NotPlanned,
    ObjectShape,
    StoredObject,
    Value,
    ValueSemantics,
    constant,
    find,
    value_at,
)
from phantomdb.frontends.document.sorting import direction
from phantomdb.frontends.document.storage.tables import ID
from phantomdb.plugin import BIGINT, BOOL, BYTES, DOUBLE, Builder, QueryError, array, plan

if TYPE_CHECKING:
    from phantomdb.frontends.document.stages.base import Pipeline
    from phantomdb.plugin import KnownFields, Table

MOST_DOCUMENTS = 10_000  # of a collection, read one by one by their keys
MOST_VALUES = 200  # of $in
_COMPARISONS = {"$eq": "=", "$gt": ">", "$gte": ">=", "$lt": "<", "$lte": "<="}
FindTable = Callable[[str], "tuple[Table, KnownFields] | None"]


class StageRows(Struct, frozen=True):
    """Rows of a node, and the documents that they stand for. `origin`: the documents before the stages in `kept`."""

    node: plan.Node
    document: Binding
    origin: ObjectShape | None = None  # of the last group; None: documents of the collection
    kept: Pipeline = ()
    order: tuple[plan.SortKey, ...] = ()
    ties: tuple[plan.SortKey, ...] | None = ()  # the order of the stages; None: unknown
    is_few: bool = False  # the plan may end here
    offset: int = 0
    count: int | None = None

    def ordered(self, builder: Builder) -> plan.Node:
        """The node with its order and limits."""
        node = self.node
        if self.order:
            node = builder.sort(node, (*self.order, *(self.ties or ())))
        if self.count is not None or self.offset:
            count = None if self.count is None else plan.Literal(BIGINT, self.count)
            node = Builder.limit(node, count, plan.Literal(BIGINT, self.offset))
        return node

    def apply_limits(self, builder: Builder) -> StageRows:
        """Applies the pending skip and limit, so that a further stage can follow."""
        if self.count is None and not self.offset:
            return self
        return replace(self, node=self.ordered(builder), offset=0, count=None)


class Stages:
    """Compiles one pipeline."""

    def __init__(self, table: Table, inferred: KnownFields, find_table: FindTable, mixed: Mixed) -> None:
        self.builder = Builder()
        self.semantics = ValueSemantics(self.builder)
        self._find_table, self._mixed = find_table, mixed
        self.row_key = self.builder.column(BYTES, "row key")
        self.first = StageRows(*self._scan(table, inferred, self.row_key), ties=(plan.SortKey(self.row_key),))

    def _scan(
        self, table: Table, inferred: KnownFields, row_key: plan.Column | None = None
    ) -> tuple[plan.Node, Binding]:
        """All rows of a table, and their documents."""
        columns = [self.builder.column(column.type, column.name) for column in table.columns]
        if table.is_flexible:
            document: Binding = StoredObject(columns[0], columns[1], inferred, self._mixed)
        else:
            document = self.semantics.row(table, columns)
        by_id = {stored.id: column for stored, column in zip(table.columns, columns, strict=True)}
        return self.builder.scan(table.id, by_id if row_key is None else by_id | {plan.ROW_KEY: row_key}), document

    def longest(self, pipeline: Pipeline) -> tuple[StageRows, int]:
        """Returns the rows after the longest sequence of stages that a plan can run, and the number of these stages."""
        rows, best = self.first, None
        for index, stage in enumerate(pipeline):
            try:
                rows = self.stage(rows, stage)
            except (NotPlanned, QueryError):
                break
            if rows.is_few:
                best = rows, index + 1
        if best is None:
            raise NotPlanned
        return best

    def stage(self, rows: StageRows, stage: Mapping[str, object]) -> StageRows:
        ((name, argument),) = stage.items()
        if name in ("$limit", "$skip"):
            return self.limit(rows, name, argument)
        if name in _CHANGES:
            return replace(rows, document=_CHANGES[name](self, rows, argument), kept=(*rows.kept, stage))
        if name not in _STAGES:
            raise NotPlanned
        return _STAGES[name](self, rows.apply_limits(self.builder), argument)

    def expressions(self, rows: StageRows) -> Expressions:
        return Expressions(self.semantics, rows.document)

    # ---------------------------------------------------------------- $match

    def match(self, rows: StageRows, argument: Any) -> StageRows:
        condition = self.filter(rows, argument)
        return rows if condition is None else replace(rows, node=self.builder.filter(rows.node, condition))

    def filter(self, rows: StageRows, filter_: Mapping[str, Any]) -> plan.Expression | None:
        conditions: list[plan.Expression | None] = []
        for name, value in filter_.items():
            if name == "$and":
                conditions += [self.filter(rows, part) for part in value]
            elif name == "$or":
                parts = [self.filter(rows, part) for part in value]
                if None not in parts:
                    conditions.append(Builder.either(*[part for part in parts if part is not None]))
            elif name == "$expr":
                conditions.append(self.semantics.truth(self.expressions(rows)(value)))
            elif name[:1] == "$":
                raise NotPlanned
            else:
                field = value_at(rows.document, name)
                if value == {}:
                    raise NotPlanned
                tests = value if isinstance(value, Mapping) else {"$eq": value}
                conditions += [self.test(field, operator, wanted) for operator, wanted in tests.items()]
        return self.builder.both(*conditions)

    def test(self, value: Value, operator: str, wanted: object) -> plan.Expression:
        """A condition that is true where the filter matches, else false or NULL."""
        if operator in ("$ne", "$nin"):
            return self.semantics.call("is not true", self.test(value, "$eq" if operator == "$ne" else "$in", wanted))
        if operator == "$in" and isinstance(wanted, list | tuple) and 0 < len(wanted) <= MOST_VALUES:
            return Builder.either(*[self.test(value, "$eq", item) for item in wanted])
        if operator not in _COMPARISONS:
            raise NotPlanned
        expression = value.expression
        if operator == "$eq" and wanted is None:
            return self.semantics.call("is null", expression)
        other = constant(wanted)  # values of other classes are neither less nor greater
        if other.type != value.type and not (other.type in NUMBERS and value.type in NUMBERS):
            raise NotPlanned
        test = self.semantics.test(_COMPARISONS[operator], expression, other.expression)
        if value.type == DOUBLE and operator in ("$gt", "$gte"):
            test = Builder.all_of(test, self.semantics.call("<>", expression, NAN))
        return test

    # ---------------------------------------------------------------- one document of another

    def add(self, rows: StageRows, argument: Any) -> Binding:
        if any(
            "." in name or (isinstance(item, Mapping) and not next(iter(item), "").startswith("$"))
            for name, item in argument.items()
        ):
            raise NotPlanned
        expressions = self.expressions(rows)
        return _shape(rows.document).with_members(
            {name: _perhaps(expressions, item) for name, item in argument.items()}
        )

    def project(self, rows: StageRows, argument: Any) -> Binding:
        if any("." in name for name in argument):
            raise NotPlanned
        is_flag = {name: isinstance(item, int | float) for name, item in argument.items()}
        first = next((name for name in argument if name != ID), ID)
        if is_flag[first] and not argument[first]:
            return _shape(rows.document).with_members({name: None for name, item in argument.items() if not item})
        expressions = self.expressions(rows)
        members: dict[str, Binding | None] = {}
        for name, item in {ID: 1, **argument}.items():
            if not is_flag.get(name, True):
                if isinstance(item, Mapping) and not next(iter(item), "").startswith("$"):
                    raise NotPlanned
                members[name] = _perhaps(expressions, item)
            elif item:
                members[name] = _member(rows.document, name)
        return ObjectShape(members)

    def unset(self, rows: StageRows, argument: Any) -> Binding:
        names = [argument] if isinstance(argument, str) else argument
        if any("." in name for name in names):
            raise NotPlanned
        return _shape(rows.document).with_members(dict.fromkeys(names))

    def lookup(self, rows: StageRows, argument: Any) -> Binding:
        """The matches only matter if a later $unwind takes them apart."""
        name = argument["as"]
        if "." in name:
            raise NotPlanned
        matches: Binding | None = None
        if (
            set(argument) == {"from", "localField", "foreignField", "as"}
            and (there := self._find_table(argument["from"])) is not None
        ):
            try:
                local = value_at(rows.document, argument["localField"])
                matches = LookupMatches(*there, local, tuple(argument["foreignField"].split(".")))
            except NotPlanned:
                pass
        return _shape(rows.document).with_members({name: matches})

    # ---------------------------------------------------------------- $unwind

    def unwind(self, rows: StageRows, argument: Any) -> StageRows:
        """A row for each element."""
        options: Mapping[str, Any] = {"path": argument} if isinstance(argument, str) else argument
        if "includeArrayIndex" in options:
            raise NotPlanned
        steps, keeps_empty = options["path"][1:].split("."), options.get("preserveNullAndEmptyArrays", False)
        binding = find(rows.document, steps)
        if isinstance(binding, LookupMatches):
            node, element = self._joined(rows.node, binding, keeps_empty=keeps_empty)
        elif isinstance(binding, StoredObject) and not keeps_empty:
            node, element = self._elements(rows.node, binding)
        else:
            raise NotPlanned
        return replace(rows, node=node, document=_placed(rows.document, steps, element), ties=None, is_few=False)

    def _joined(self, left: plan.Node, matches: LookupMatches, *, keeps_empty: bool) -> tuple[plan.Node, Binding]:
        """Joins the matches of a $lookup, for which null equals a missing field."""
        right, foreign = self._scan(matches.table, matches.inferred)
        other = value_at(foreign, ".".join(matches.path))
        if other.type != matches.local.type:
            raise NotPlanned
        condition = self.semantics.call("is not distinct from", matches.local.expression, other.expression)
        if keeps_empty:
            return self.builder.join(left, right, condition, keeps_left=True), _perhaps_missing(foreign)
        return self.builder.join(left, right, condition), foreign

    def _elements(self, left: plan.Node, stored: StoredObject) -> tuple[plan.Node, Binding]:
        inferred = stored.inferred.find(*stored.path)
        if inferred is None or inferred.type.element not in TYPES or any(name.isdigit() for name in stored.path[1:]):
            raise NotPlanned
        column = self.builder.column(inferred.type.element, stored.path[-1])
        elements = Builder.exact_field(stored.fields, stored.path, array(inferred.type.element))
        return self.builder.unnest(left, elements, column), Value(column, Absence.NULL)

    # ---------------------------------------------------------------- $group, $count

    def group(self, rows: StageRows, argument: Any) -> StageRows:
        expressions, group_by = self.expressions(rows), argument[ID]
        keys: list[plan.Item] = []
        # without an order $first and $last are undefined
        order = (*rows.order, *(rows.ties or ())) if rows.ties is not None and (rows.order or not rows.origin) else ()
        aggregates = Aggregates(self.builder, self.semantics, order)

        def key(value: Value, expression: plan.Expression) -> Value:
            if isinstance(expression, plan.Literal):
                return value
            if value.is_int is not None:  # 1 and 1.0 are one key: the first one decides
                raise NotPlanned
            keys.append(plan.Item(self.builder.column(value.type, ID), expression))
            return Value(
                keys[-1].column, None if value.absence is None else Absence.NULL, None, aggregates.any_long(value)
            )

        identity: Binding
        if group_by is None:
            identity = Value(plan.Literal(BOOL, None))
        elif (
            isinstance(group_by, Mapping) and group_by and not any(name[:1] == "$" or "." in name for name in group_by)
        ):
            members = {}
            for name, item in group_by.items():  # missing values are left out, but a single one is null
                value = expressions(item)
                members[name] = key(
                    value,
                    value.expression
                    if value.absence is Absence.NULL or len(group_by) == 1
                    else self.semantics.there(value),
                )
            identity = ObjectShape(members)
        else:
            value = expressions(group_by)
            identity = key(value, value.expression)
        fields: dict[str, Binding | None] = {ID: identity}
        for name, specification in argument.items():
            if name != ID:
                ((operator, item),) = specification.items()
                fields[name] = aggregates.value(operator, None if operator == "$count" else expressions(item))
        return self._grouped(rows.node, tuple(keys), aggregates, ObjectShape(fields))

    def _grouped(
        self, node: plan.Node, keys: tuple[plan.Item, ...], aggregates: Aggregates, shape: ObjectShape
    ) -> StageRows:
        total = None if keys else aggregates.column("count")
        aggregate = self.builder.group(node, keys, aggregates.items)
        if total is not None:  # without documents there is no group
            aggregate = self.builder.filter(aggregate, self.semantics.call(">", total, plan.Literal(BIGINT, 0)))
        return StageRows(
            aggregate,
            shape,
            shape,
            ties=tuple(key for item in keys for key in self.semantics.sort_keys(Value(item.column), False)),
            is_few=True,
        )

    def count(self, rows: StageRows, argument: Any) -> StageRows:
        aggregates = Aggregates(self.builder, self.semantics)
        return self._grouped(rows.node, (), aggregates, ObjectShape({argument: aggregates.value("$count", None)}))

    def sort_by_count(self, rows: StageRows, argument: object) -> StageRows:
        return self.sort(self.group(rows, {ID: argument, "count": {"$sum": 1}}), {"count": -1})

    # ---------------------------------------------------------------- $sort, $limit, $skip

    def sort(self, rows: StageRows, argument: Any) -> StageRows:
        order: list[plan.SortKey] = []
        for path, sign in argument.items():
            if isinstance(sign, TypedDirection):  # the plan has the texts
                raise NotPlanned
            order += self.semantics.sort_keys(find(rows.document, path.split(".")), direction(sign) < 0)
        return replace(rows, order=tuple(order))

    def limit(self, rows: StageRows, name: str, argument: object) -> StageRows:
        number = whole(argument)
        if rows.ties is None or not rows.order or number is None:
            raise NotPlanned
        if name == "$skip":
            count = None if rows.count is None else max(rows.count - number, 0)
            return replace(rows, offset=rows.offset + number, count=count)
        count = number if rows.count is None else min(rows.count, number)
        return replace(rows, count=count, is_few=rows.is_few or rows.offset + count <= MOST_DOCUMENTS)


class Aggregates:
    """The aggregates of one group. `order`: of its rows; (): unknown."""

    def __init__(self, builder: Builder, semantics: ValueSemantics, order: tuple[plan.SortKey, ...] = ()) -> None:
        self._builder, self._semantics, self._order = builder, semantics, order
        self.items: list[plan.Item] = []

    def column(
        self,
        name: str,
        *arguments: plan.Expression,
        condition: plan.Expression | None = None,
        order: tuple[plan.SortKey, ...] = (),
    ) -> plan.Column:
        call = self._builder.aggregate(name, list(arguments), condition=condition, order_by=order)
        for item in self.items:
            if item.expression == call:
                return item.column
        self.items.append(plan.Item(self._builder.column(call.type, name), call))
        return self.items[-1].column

    def any_long(self, argument: Value) -> plan.Expression | None:
        """Whether one of the values of a group is a long."""
        if argument.is_long is None:
            return None
        longs = self.column("count", argument.expression, condition=argument.is_long)
        return self._semantics.call(">", longs, plan.Literal(BIGINT, 0))

    def value(self, operator: str, argument: Value | None) -> Value:
        """The value of an accumulator; `argument` None: it counts documents."""
        if argument is None:
            return Value(self.column("count"), None)
        value = self._number(operator, argument)
        if argument.is_long is None or operator == "$avg":
            return value
        if operator in ("$min", "$max"):
            longs = self.column(operator[1:], argument.expression, condition=argument.is_long)
            return replace(value, is_long=self._semantics.call("=", longs, value.expression))
        if operator == "$sum":
            return replace(value, is_long=self.any_long(argument))
        return replace(value, is_long=self._number(operator, Value(argument.is_long)).expression)

    def _number(self, operator: str, argument: Value) -> Value:
        """value() without regard to longs."""
        call = self._semantics.call
        if operator in ("$sum", "$avg") and argument.type in NUMBERS:
            if operator == "$sum" and isinstance(argument.expression, plan.Literal) and argument.type == BIGINT:
                total: plan.Expression = self.column("count")
                return Value(total if argument.expression.value == 1 else call("*", total, argument.expression), None)
            return self._sum(argument) if operator == "$sum" else self._average(argument)
        if operator in ("$min", "$max"):
            if argument.type == DOUBLE:
                return self._extreme(operator == "$min", argument)
            return Value(self.column(operator[1:], argument.expression))
        if operator in ("$first", "$last") and self._order:
            order = (
                self._order
                if operator == "$first"
                else tuple(
                    plan.SortKey(key.expression, not key.is_descending, not key.nulls_first) for key in self._order
                )
            )
            is_int = None if argument.is_int is None else self.column("first value", argument.is_int, order=order)
            return Value(self.column("first value", argument.expression, order=order), Absence.NULL, is_int)
        raise NotPlanned

    def _sum(self, argument: Value) -> Value:
        """$sum; without numbers it is the int 0."""
        call = self._semantics.call
        total = self.column("sum", argument.expression)
        if argument.type == BIGINT:
            return Value(call("coalesce", plan.Cast(BIGINT, total, True), plan.Literal(BIGINT, 0)), None)
        is_int = call("is null", total)
        if argument.is_int is not None:
            doubles = self.column("count", argument.expression, condition=Builder.negate(argument.is_int))
            is_int = call("=", doubles, plan.Literal(BIGINT, 0))
        result = Value(call("coalesce", total, plan.Literal(DOUBLE, 0.0)), None, is_int)
        return result if argument.is_int is None else self._semantics.exact(result)

    def _average(self, argument: Value) -> Value:
        total, count = self.column("sum", argument.expression), self.column("count", argument.expression)
        return Value(quotient(self._semantics, total, count))

    def _extreme(self, is_least: bool, argument: Value) -> Value:
        """$min and $max of doubles: for documents NaN is the least number, in a plan the greatest."""
        call, number = self._semantics.call, argument.expression
        greatest, is_number = self.column("max", number), call("<>", number, NAN)
        has_nan = call("=", greatest, NAN)
        if is_least:
            extreme: plan.Expression = plan.Case(DOUBLE, ((has_nan, NAN),), self.column("min", number))
        else:
            extreme = call("coalesce", self.column("max", number, condition=is_number), greatest)
        if argument.is_int is None:
            return Value(extreme)
        name = "min" if is_least else "max"
        ints = self.column(name, number, condition=argument.is_int)
        is_double = Builder.all_of(Builder.negate(argument.is_int), is_number)
        doubles = self.column(name, number, condition=is_double)
        return Value(
            extreme,
            Absence.NULL,
            self._builder.case(
                (
                    *([(has_nan, plan.FALSE)] if is_least else []),
                    (call("is null", ints), plan.FALSE),
                    (call("is null", doubles), plan.TRUE),
                    # the first of them would decide
                    (call("=", ints, doubles), call("must be there", plan.Literal(BOOL, None))),
                ),
                call("<" if is_least else ">", ints, doubles),
            ),
        )


def _shape(binding: Binding) -> ObjectShape:
    if isinstance(binding, ObjectShape):
        return binding
    assert isinstance(binding, StoredObject)
    return ObjectShape({}, binding)


def _perhaps_missing(binding: Binding | None) -> Binding:
    """The fields of a $lookup that may have no match."""
    if isinstance(binding, ObjectShape):
        return replace(
            binding, members={name: member and _perhaps_missing(member) for name, member in binding.members.items()}
        )
    assert binding is not None
    return replace(binding, absence=Absence.EITHER) if isinstance(binding, Value) else binding


def _placed(binding: Binding, steps: Sequence[str], new: Binding) -> Binding:
    """The document with a new value at a path."""
    if not steps:
        return new
    return _shape(binding).with_members({steps[0]: _placed(find(binding, steps[:1]), steps[1:], new)})


def _member(binding: Binding, name: str) -> Binding | None:
    """The member of a document; None: a plan does not have it."""
    try:
        return find(binding, (name,))
    except NotPlanned:
        return None


def _perhaps(expressions: Expressions, expression: object) -> Binding | None:
    """A computed field; None: a plan does not have it, which only matters if a later stage uses the field."""
    if isinstance(expression, str) and expression[:1] == "$" and expression[:2] != "$$":
        try:
            return find(expressions.binding, expression[1:].split("."))
        except NotPlanned:
            return None
    try:
        return expressions(expression)
    except (NotPlanned, QueryError):
        return None


_CHANGES: dict[str, Callable[[Stages, StageRows, object], Binding]] = {
    "$set": Stages.add,
    "$addFields": Stages.add,
    "$project": Stages.project,
    "$unset": Stages.unset,
    "$lookup": Stages.lookup,
}
_STAGES: dict[str, Callable[[Stages, StageRows, object], StageRows]] = {
    "$match": Stages.match,
    "$unwind": Stages.unwind,
    "$group": Stages.group,
    "$count": Stages.count,
    "$sortByCount": Stages.sort_by_count,
    "$sort": Stages.sort,
}
