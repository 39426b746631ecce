"""Collections in SQL: their columns, and how assignments to fields become one change of the document.

    SELECT *                        _id, the known fields (planning/known_fields.py), _doc: the whole document
    name, address.zip               any field, known or not, by its name or path
    SET age = 1, address.zip = '1'  set fields(document, age, 1, address.zip, '1')
    INSERT (_id, name) VALUES ...   the same with an empty document; _doc takes a whole one

A known field has a type, as a column has. Documents need not keep to it: a statement that meets a value of another type
is bound again with a type that accepts it (Builder.field_type).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from phantomdb.frontends.sql.syntax.parse import text_of
from phantomdb.query.catalog.objects import FLEXIBLE_FIELDS, FLEXIBLE_KEY, Column, Table
from phantomdb.query.errors import DuplicateColumn, FeatureNotSupported, QueryError, UndefinedColumn
from phantomdb.query.functions.properties import Operation
from phantomdb.query.planning.known_fields import DOCUMENT_COLUMN, KnownFields, column_type
from phantomdb.query.plans import plan
from phantomdb.query.plans.builder import Builder, is_untyped
from phantomdb.query.plans.rewrite import walk
from phantomdb.query.support.pattern import pattern
from phantomdb.query.values import ANY, JSON, JSON_TEXT, TEXT, Kind, Type, array

if TYPE_CHECKING:
    from phantomdb.frontends.sql.syntax import pg_nodes as pg

Path = tuple[str, ...]
_KEEPING_INTS = (Operation.ADD, Operation.SUBTRACT, Operation.MULTIPLY, Operation.NEGATE, Operation.COALESCE)
_WORD = pattern(r"(?s)'[^']*'|\"[^\"]*\"|--[^\n]*|/\*.*?(?:\*/|$)|(\w+)")  # outside of quotes and comments
_FOLDED = {letter: letter + ord("a") - ord("A") for letter in range(ord("A"), ord("Z") + 1)}


class CollectionFields:
    """The known fields that one statement uses. `is_kept`: the statement is a view; its fields are `any`, so that it
    fits all future documents. `versions`: of the known fields of each collection. `are_decisive`: with other known
    fields the plan would differ, because the statement lists them or reads a value as the type of one. `text`: the
    statement, which alone has the capitals of names without quotes."""

    def __init__(
        self, known: Callable[[Table], KnownFields] | None = None, is_kept: bool = False, text: str = ""
    ) -> None:
        self._known, self._is_kept, self._text = known, is_kept, text
        self._spellings: dict[str, str] | None = None
        self.versions: dict[int, int] = {}
        self.are_decisive = False

    def kept(self) -> CollectionFields:
        """Returns the same for a part of the statement that is stored, as a view is."""
        return CollectionFields(self._known, True, self._text)

    def type_of(self, table: Table, path: Path) -> Type:
        """Returns the type of a field as a column; the path of _id is ()."""
        field = None if self._is_kept else self._of(table).find(*(path or (FLEXIBLE_KEY,)))
        if field is not None and field.type == ANY and not path:
            self.are_decisive = True  # the first document may give _id another type
        return ANY if field is None else column_type(field.type)

    def names(self, table: Table) -> list[str]:
        """Returns the known top-level fields except _id."""
        hidden = (FLEXIBLE_KEY, DOCUMENT_COLUMN, FLEXIBLE_FIELDS)
        return [field.name for field in self._of(table) if field.name not in hidden]

    def spelled(self, table: Table, path: Path) -> Path:
        """Returns the path of an unknown field with the capitals that the statement has written and SQL has folded.
        Raises UndefinedColumn if a known field has them: the folded name would be NULL in every document."""
        if self._spellings is None:
            words = _WORD.findall(self._text)
            self._spellings = {word.translate(_FOLDED): word for word in words if word != word.translate(_FOLDED)}
        if self._spellings.keys().isdisjoint(path) or (known := self._of(table)).find(*path) is not None:
            return path
        for depth, name in enumerate(path):
            if name in self._spellings and known.find(*path[: depth + 1]) is None:
                self._refuse_twin(table, path[: depth + 1])
        written = [self._spellings.get(name, name) for name in path]
        return tuple([name if word.isupper() else word for name, word in zip(path, written, strict=True)])

    def require_no_twin(self, table: Table, path: Path) -> None:
        """Raises UndefinedColumn if an unknown field without quotes differs from a known one only by its case,
        unless the statement names both."""
        for depth, name in enumerate(path, 1):
            if self._of(table).find(*path[:depth]) is None and f'"{name}"' not in self._text:
                self._refuse_twin(table, path[:depth], unless_in=self._text)

    def _refuse_twin(self, table: Table, path: Path, unless_in: str = "") -> None:
        parent = self._of(table).find(*path[:-1]) if len(path) > 1 else self._of(table)
        for other in () if parent is None else parent.fields:
            if other.name.translate(_FOLDED) == path[-1] and f'"{other.name}"' not in unless_in:
                raise UndefinedColumn(
                    f'column "{path[-1]}" does not exist; did you mean "{other.name}", in double quotes?',
                    column=path[-1],
                )

    def _of(self, table: Table) -> KnownFields:
        if self._known is None:
            return KnownFields((), 0)
        fields = self._known(table)
        self.versions[table.id] = fields.version
        return fields


def columns(
    fields: CollectionFields, builder: Builder, table: Table, key: plan.Column, document: plan.Column
) -> list[tuple[str, plan.Expression]]:
    """Returns the columns that `*` stands for."""
    return [
        (FLEXIBLE_KEY, field(fields, builder, table, key, ())),
        *((name, field(fields, builder, table, document, (name,))) for name in fields.names(table)),
        (DOCUMENT_COLUMN, builder.call("whole document", [key, document])),
    ]


def field(
    fields: CollectionFields, builder: Builder, table: Table, document: plan.Column, path: Path
) -> plan.Expression:
    """Returns one field. For _id the path is (), and `document` is its own column."""
    if path == (FLEXIBLE_FIELDS,):  # the column that stores the document
        return document
    known = fields.type_of(table, path)
    if known == ANY and path:
        fields.require_no_twin(table, path)
        if (spelled := fields.spelled(table, path)) != path:  # documents outside the sample may have either name
            return builder.call("coalesce", [plan.Field(ANY, document, either) for either in (path, spelled)])
    type_ = builder.field_type(path, known)
    return plan.Field(type_, document, path) if path or type_ != ANY else document


# -------------------------------------------------------------------- changes


class FieldTargets:
    """Fields that a statement sets, each as a column with a number of its own below zero."""

    def __init__(self, builder: Builder, fields: CollectionFields) -> None:
        self._builder, self._fields = builder, fields
        self._paths: dict[int, Path] = {}

    def column(self, path: Path) -> Column:
        """Returns the column of a path, always the same one."""
        number = next((number for number, known in self._paths.items() if known == path), -2 - len(self._paths))
        self._paths[number] = path
        return Column(number, ".".join(path), ANY)

    def value(self, table: Table, column: Column, value: plan.Expression, position: int | None) -> plan.Expression:
        """Returns a value converted for the field: a quoted literal to the known type of the field, a number to a type
        of documents."""
        builder, path = self._builder, self._paths[column.id]
        self._fields.spelled(table, path)  # may refuse it
        if isinstance(value, plan.Literal) and value.type == JSON_TEXT and value.value is not None:
            value = plan.Literal(JSON, JSON_TEXT.data_type.to_python(value.value))
        if path == (DOCUMENT_COLUMN,):
            return (
                builder.call("read document", [value])
                if is_untyped(value)
                else builder.assign(value, JSON, column.name, position)
            )
        if isinstance(value, plan.Literal) and value.type.kind is Kind.JSON:
            from phantomdb.query.functions.documents.fields import floats

            return plan.Literal(ANY, floats(value.value))
        if value.type.kind is Kind.FLOAT and (read := _fields_beside_ints(value)):  # a field of ints and floats
            return builder.call("int of ints", [value, *read])
        is_text = isinstance(value, plan.Literal) and is_untyped(value)
        if is_text or (value.type.kind is Kind.DECIMAL and not _has_numerics(value)):
            self._fields.are_decisive = True
            known = self._fields.type_of(table, path)
            if not is_text and known.kind is not Kind.DECIMAL:
                value = builder.call("short float", [value])
            elif is_text and known.kind not in (Kind.ANY, Kind.JSON):
                try:
                    value = builder.cast(value, known, is_explicit=False)
                except QueryError:  # the field may hold a text, too
                    pass
        return builder.assign(value, ANY, column.name, position)

    def folded(
        self, table: Table, assignments: Iterable[plan.Assignment], document: plan.Expression | None
    ) -> tuple[plan.Assignment, ...]:
        """Turns assignments to fields into one assignment to the column of the document. `document`: its current value,
        or None for a new document."""
        plain: list[plan.Assignment] = []
        base = document or plan.Literal(JSON, {})
        pairs: list[plan.Expression] = []
        paths: list[Path] = []
        for assignment in assignments:
            path = self._paths.get(assignment.target)
            if path is None:
                plain.append(assignment)
            elif path == (DOCUMENT_COLUMN,):
                whole = assignment.expression
                plain.append(plan.Assignment(table.columns[0].id, self._builder.call("document id", [whole])))
                base = self._builder.call("document fields", [whole])
            else:
                if any(path[: len(other)] == other[: len(path)] for other in paths):
                    raise DuplicateColumn(f'"{".".join(path)}" and another path set one field', column=".".join(path))
                paths.append(path)
                value = assignment.expression
                pairs += [
                    plan.Literal(array(TEXT), list(path)),
                    plan.Literal(ANY, None) if isinstance(value, plan.Default) else value,
                ]
        if pairs:
            base = self._builder.call("set fields", [base, *pairs])
        if base is not document and not any(item.target == table.columns[1].id for item in plain):
            plain.append(plan.Assignment(table.columns[1].id, base))
        return tuple(plain)


def _fields_beside_ints(value: plan.Expression) -> list[plan.Expression]:
    """Returns the fields, as they are stored, of a value that is an int whenever they are; otherwise none."""
    fields: list[plan.Expression] = []
    waiting = [value]
    while waiting:
        part = waiting.pop()
        if isinstance(part, plan.Field):
            fields.append(plan.Field(ANY, part.document, part.path))
        elif isinstance(part, plan.Call) and part.operation in _KEEPING_INTS:
            waiting += part.arguments
        elif not (isinstance(part, plan.Cast) and not part.is_explicit and part.argument.type.kind is Kind.INT):
            return []
    return fields


def _has_numerics(value: plan.Expression) -> bool:
    """Returns whether a part of the value is a real numeric, and not just a literal with a fraction."""
    return any(
        isinstance(part, (plan.Parameter, plan.Column, plan.Field, plan.Cast)) and part.type.kind is Kind.DECIMAL
        for part in walk(value)
    )


def path_of(target: pg.ResTarget | pg.IndexElem, alias: str) -> Path:
    """Returns the path of a field that SET or INSERT names; the name of the collection may come first."""
    steps = target.get("indirection", ())
    if any("String" not in step for step in steps):
        raise FeatureNotSupported(
            "a field of a collection takes no subscript here; assign the whole field", position=target.get("location")
        )
    names = (target["name"], *map(text_of, steps))
    return names[1:] if len(names) > 1 and names[0] == alias else names
