"""Which SQL functions are fields, and under which names.

    search_notes(word text) RETURNS SETOF note STABLE          Query.searchNotes(word: String!, where: ...): [Note!]!
    like_note(note_id int) RETURNS int VOLATILE                Mutation.likeNote(noteId: Int!): Int
    note_preview(note, size int DEFAULT 20) RETURNS text STABLE          Note.preview(size: Int): String

Functions are named after everything else, so a new one never takes a name from a table. functions.py compiles them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping

from msgspec import Struct

from phantomdb.plugin import Catalog, Composite, Function, FunctionParameter, Type

from .comments import READ, Tags, tags_of
from .model import (
    DELTAS,
    RESERVED_ATTRIBUTES,
    ROWS_FIELDS,
    Entity,
    Record,
    TypeNames,
    full_name,
)
from .names import Names, field_name, spelled
from .records import entity_of_type, record_entity

# Those of lists. A function's argument of such a name gets an underscore at its end, if it returns a set.
_LIST_ARGUMENTS = frozenset({"where", "orderBy", "limit", "offset", "having", "first", "last", "after", "before"})


class Routine(Struct, eq=False):
    """A function as a field. `owner`: the entity whose row is its first argument; None: it is a root field.
    `arguments`: the others, by their names in GraphQL. `entity`: of the rows that it returns; None: it returns
    values. `records`: the entities of those arguments that are objects."""

    name: str
    function: Function
    owner: Entity | None
    arguments: Mapping[str, FunctionParameter]
    result: Type
    entity: Entity | None
    records: Mapping[str, Entity]

    @property
    def tags(self) -> Tags:
        return tags_of(self.function.comment)

    @property
    def is_attribute(self) -> bool:
        """Whether rows can be filtered by it, and if it gives one value also ordered: it needs no more than the row."""
        is_value = not self.function.is_set and not self.result.is_void
        return (self.entity is not None or is_value) and all(
            item.default is not None for item in self.arguments.values()
        )

    @property
    def is_mutation(self) -> bool:
        return self.function.volatility == "volatile"

    @property
    def is_python(self) -> bool:
        return self.function.language == "python"

    @property
    def endings(self) -> tuple[str, ...]:
        """The endings of the names of the function's fields, in Query or in the owner's type."""
        return ROWS_FIELDS if self.function.is_set and self.entity is not None and not self.is_mutation else ("",)


def functions_of(catalog: Catalog, database: str) -> list[Function]:
    """The functions that can be called for a result of a known type, the oldest first."""
    found = catalog.database(database)
    schemas = [] if found is None else catalog.schemas(found.id)
    return sorted(
        [
            function
            for schema in schemas
            for function in catalog.functions(schema.id)
            if not (function.is_trigger or function.is_procedure or function.is_generic or function.aggregate)
            and READ not in tags_of(function.comment).omitted
        ],
        key=lambda function: function.id,
    )


def computed_names(catalog: Catalog, database: str, entities: Mapping[int, Entity]) -> Iterator[tuple[int, str]]:
    """Yields the id of an entity and the name of a function's field in it, whichever roles may call the function."""
    for function in functions_of(catalog, database):
        arguments = () if (signature := catalog.signature(function)) is None else signature.arguments
        if arguments and (row := arguments[0].composite) is not None and row.id in entities:
            yield row.id, field_name(_computed_name(function, entities[row.id]))


def _computed_name(function: Function, owner: Entity) -> str:
    return tags_of(function.comment).name or function.name.removeprefix(f"{owner.relation.name}_") or function.name


def routines(
    catalog: Catalog,
    functions: list[Function],
    entities: Mapping[int, Entity],
    types: TypeNames,
    queries: Names,
    mutations: Names,
    is_hidden: Callable[[int], bool],
) -> Iterator[Routine]:
    """`queries`, `mutations`: the names of the root fields so far. A function is left out if it takes or returns rows
    that have no type here. The rows of a table that `is_hidden` get a type with the name of the function."""
    records: dict[int, Entity] = {}
    members: dict[int, Names] = {}
    for function in sorted(functions, key=lambda function: _takes_objects(catalog, function)):
        if (signature := catalog.signature(function)) is None:
            continue
        parameters = [
            FunctionParameter(item.name, type_, item.default)
            for item, type_ in zip(function.parameters, signature.arguments, strict=True)
        ]
        first = parameters[0].type.composite if parameters else None
        owner = None if first is None or function.volatility == "volatile" else entities.get(first.id)
        if owner is not None:
            del parameters[0]
        has_list = function.is_set and function.volatility != "volatile"
        arguments = _arguments(parameters, has_list)
        rows = {
            name: entity_of_type(catalog, types, item.type) for name, item in arguments.items() if _has_rows(item.type)
        }
        objects = {name: record for name, record in rows.items() if record is not None}
        if len(objects) < len(rows) or (owner is not None and owner.is_collection):
            continue
        entity, row = None, signature.result.composite
        if row is not None:
            if not row.id or is_hidden(row.id):
                entity = _record(catalog, function.id, f"{full_name(catalog, function)}_record", row, types)
            elif isinstance(catalog.get(row.id), Composite):
                entity = records.setdefault(row.id, _record(catalog, row.id, full_name(catalog, row), row, types))
            else:
                entity = entities.get(row.id)
            if entity is None or entity.is_collection:
                continue
        wanted = tags_of(function.comment).name or full_name(catalog, function)
        names = mutations if function.volatility == "volatile" else queries
        if owner is not None:
            wanted = _computed_name(function, owner)
            if owner.relation.id not in members:
                members[owner.relation.id] = Names(
                    (
                        *RESERVED_ATTRIBUTES,
                        *owner.attributes,
                        *(name + ending for name in owner.relations for ending in ROWS_FIELDS),
                    )
                )
            names = members[owner.relation.id]
        name = names.take(
            field_name(wanted), (*ROWS_FIELDS, DELTAS) if has_list and entity else ("",), other=spelled(wanted)
        )
        yield Routine(name, function, owner, arguments, signature.result, entity, objects)


def _takes_objects(catalog: Catalog, function: Function) -> bool:
    """Such functions are named last: earlier releases left them out, and gave their names to others."""
    rows = [item.type.innermost.composite for item in function.parameters]
    return any(row is not None and isinstance(catalog.get(row.id), Composite) for row in rows)


def _has_rows(type_: Type) -> bool:
    return type_.composite is not None or (type_.element is not None and _has_rows(type_.element))


def _record(catalog: Catalog, number: int, name: str, row: Composite, types: TypeNames) -> Entity:
    """The entity of a composite type, or of the rows of one function. `number`: the id of either."""
    return record_entity(catalog, types, Record(number, name, row.names, row.types, row.type))


def _arguments(parameters: list[FunctionParameter], has_list: bool) -> dict[str, FunctionParameter]:
    reserved = {"asOf", *(_LIST_ARGUMENTS if has_list else ())}
    names = Names(reserved)
    wanted = [field_name(item.name or f"arg{position}") for position, item in enumerate(parameters)]
    return {names.take(name + "_" * (name in reserved)): item for name, item in zip(wanted, parameters, strict=True)}
