"""The catalog as GraphQL shows it: entities with attributes and relations, and their names.

    orders(id, customer_id -> customer, total)           a table, view or collection      an Entity  Orders
      customerId, total                                  its columns or known fields      Attributes
      customer                                           its references                   Relations to a single row
    customer
      orders                                             references from other tables     Relations to many rows

A relation to a single row has the name of the column without "_id"; if there is no such column or the name is taken,
the name of the target "By" the columns (airlineByCode). A relation to many rows has the name of the other table, with
"By" the columns if that table has several keys to this one. Views have the relations of their tables. Comments may
give other names (comments.py), and additions.py adds the fields that must take no name from these.

Derived names may collide: the table member_groups and the groups of member are both memberGroups. The older of the two,
by its id in the catalog, keeps the name; the other gets a number at its end. A column has no such id: it
records whether it has come second (`has_namesake`).
"""

from __future__ import annotations

import itertools
import re
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from msgspec import Struct, field

from phantomdb.plugin import (
    ANY,
    DEFAULT_SCHEMA,
    FLEXIBLE_KEY,
    JSON,
    Catalog,
    Composite,
    Enumeration,
    Function,
    KnownField,
    KnownFields,
    Place,
    Relationship,
    Searchable,
    Table,
    Type,
    View,
    plan,
    references_of_views,
)

from .comments import READ, Tags, tags_of
from .names import Names, field_name, spelled, type_name

# Types of every schema. The type of a table with such a name ends with an underscore.
RESERVED_TYPES = frozenset(
    {
        "Query",
        "Mutation",
        "Subscription",
        "Boolean",
        "Int",
        "BigInt",
        "Float",
        "Decimal",
        "String",
        "ID",
        "Bytes",
        "Date",
        "LocalTime",
        "LocalDateTime",
        "DateTime",
        "Duration",
        "UUID",
        "JSON",
        "SortOrder",
        "PageInfo",
        "Cursor",
        "Node",
        "Change",
        "Changes",
        "ChangeKind",
        "StepKind",
    }
)
RESERVED_FIELDS = frozenset({"node"})  # ... and of Query
# Endings after the name of an entity or relation: of its fields with rows; of a field of Subscription; of its types.
AGGREGATE = "Aggregate"
ROWS_FIELDS = ("", "Connection", AGGREGATE, "Groups")
DELTAS = "Deltas"
_TYPES = (
    "",
    "Aggregate",
    "Avg",
    "Connection",
    "CountDistinct",
    "Delta",
    "Deltas",
    "Edge",
    "Extreme",
    "Group",
    "GroupKey",
    "GroupOrder",
    "GroupWhere",
    "Insert",
    "Key",
    "Order",
    "Set",
    "SetMany",
    "SetOne",
    "SetSome",
    "Sum",
    "Where",
)
# Named later, in turn, so that they take no name of those above.
_LATER_TYPES = ("AggregateOrder", "AggregateWhere"), ("Inc", "Upsert")
NODE_ID = "_nodeId"  # of each row with a primary key: see nodes.py
DOCUMENT = "_doc"  # of a collection: the whole document
SEARCH, NEAR = "search", "near"  # arguments of lists: see planning/searches.py
CONNECTIVES = ("and", "or", "not")  # of a where, beside its attributes
RESERVED_ATTRIBUTES = (*CONNECTIVES, NODE_ID)


class Attribute(Struct, frozen=True):
    """A column, or with a `path` a field of documents, whose values may have any type. `column`: id of the stored
    column, or its position in a view. `members`: the fields of an object, if the validator declares them.
    `record`: it shows a composite value or a range as an object of this entity, or several as a list (records.py); the
    column then has another attribute with its text."""

    name: str
    type: Type
    is_nullable: bool
    column: int
    path: tuple[str, ...] = ()
    tags: Tags = Tags()
    members: tuple[Attribute, ...] = ()
    record: Entity | None = None

    @property
    def is_list(self) -> bool:
        return self.type.element is not None or self.type.data_type.graphql_form == "multirange"


class Relation(Struct, frozen=True):
    """The rows of `target` whose `target_attributes` equal `attributes`. With a `junction`, the rows of that table do,
    and each leads on to a row of `target`."""

    name: str
    target: int
    attributes: tuple[Attribute, ...]
    target_attributes: tuple[Attribute, ...]
    is_list: bool
    is_nullable: bool
    refers: bool  # whether the reference leads from this entity to the target
    is_writable: bool = True  # whether mutations may contain its rows
    tags: Tags = Tags()
    sole_name: str = ""  # what it was called while it was the only relation between its tables
    junction: Junction | None = None


class Junction(Struct, frozen=True):
    """The table in the middle of a many-to-many relation, and its relation to the far side."""

    table: int
    onward: Relation


class Record(Struct, frozen=True):
    """Rows that no table has: values of a composite or range `type`, or the OUT parameters of a function."""

    id: int
    name: str
    column_names: tuple[str, ...]
    column_types: tuple[Type, ...]
    type: Type


class Key(Struct, frozen=True):
    """Attributes that identify a row. `name`: ById, ByOrderAndLine; `index`: id of the index, or of the table for the
    primary key."""

    name: str
    attributes: tuple[Attribute, ...]
    index: int


class Grants(Struct, frozen=True):
    """What a role of CREATE ROLE may write in a table: attributes by name, which it need not be able to read."""

    inserted: Mapping[str, Attribute]
    updated: Mapping[str, Attribute]
    deletes: bool


class TypeNames:
    """The names of all entities' types, each unique."""

    def __init__(self) -> None:
        # name -> (id of the entity, kind, path); None for the names of scalars
        self._owners: dict[str, Any] = dict.fromkeys(
            name + ending for name in RESERVED_TYPES | {"JSONPath"} for ending in ("", "Where", "ListWhere")
        )
        self._names: dict[Hashable, str] = {}
        self._namesakes: dict[str, list[int]] = {}  # ids of the entities with one base name, the oldest first

    def claim(self, entity: Entity, kinds: Iterable[str]) -> None:
        """Reserves the default names of an entity's types, unless another entity has them."""
        base = entity.base_type
        if entity.relation.id not in (namesakes := self._namesakes.setdefault(base, [])):
            namesakes.append(entity.relation.id)
        for kind in kinds:
            self._owners.setdefault(base + kind, (entity.relation.id, kind, ()))

    def owner(self, name: str) -> int | None:
        """The id of the entity that a type belongs to, if known."""
        owner = self._owners.get(name)
        return None if owner is None else owner[0]

    def of(self, entity: Entity, kind: str, path: tuple[str, ...] = ()) -> str:
        return self.named(entity.relation.id, entity.base_type, kind, path)

    def named(self, number: int, base: str, kind: str, path: tuple[str, ...] = ()) -> str:
        """The name of a type that belongs to the catalog's object `number`. Types are named as requests need them, so
        an entity leaves alone the names that older ones with its name may yet want."""
        owner = number, kind, path
        if owner not in self._names:
            wanted = base + (type_name("_".join(path)) if path else "") + kind
            names: Iterator[str] = itertools.chain([wanted], (f"{wanted}{number}" for number in itertools.count(2)))
            if number in (namesakes := self._namesakes.get(base, [])) and self._owners.get(wanted) != owner:
                names = itertools.islice(names, namesakes.index(number), None)
            self._names[owner] = next(name for name in names if self._owners.setdefault(name, owner) == owner)
        return self._names[owner]


class Entity(Struct, eq=False):
    """A table, view, collection or record. `full_name`: with its schema. `fields`: the names of its fields in Query and
    Subscription, by ROWS_FIELDS, DELTAS and the index of a key. `keys`: the primary key first, if there is one.
    `searches`: the members of those of SEARCH and NEAR that it takes. `attributes`, `keys`, `relations` and `searches`
    are those that the role may read. `grants` None: it needs none."""

    relation: Table | View | Record
    full_name: str
    types: TypeNames
    attributes: dict[str, Attribute] = field(default_factory=dict)
    relations: dict[str, Relation] = field(default_factory=dict)
    keys: list[Key] = field(default_factory=list)
    fields: dict[str | int, str] = field(default_factory=dict)
    grants: Grants | None = None
    searches: dict[str, dict[str, Searchable]] = field(default_factory=dict)
    written: Any = None  # its WrittenColumns, from the first mutation on (fields/columns.py)

    @property
    def tags(self) -> Tags:
        return tags_of("" if isinstance(self.relation, Record) else self.relation.comment)

    @property
    def shown(self) -> dict[str, Attribute]:
        """The attributes that requests can name. The omitted ones still serve relations and functions."""
        return {name: item for name, item in self.attributes.items() if READ not in item.tags.omitted}

    @property
    def values(self) -> dict[str, Attribute]:
        """The shown attributes by which rows can be grouped."""
        return {name: item for name, item in self.shown.items() if item.record is None}

    @property
    def base_name(self) -> str:
        """The name of its field in Query, unless that name is taken."""
        name = field_name(self.full_name)
        return name + "_" if name in RESERVED_FIELDS else name

    @property
    def base_type(self) -> str:
        name = type_name(self.full_name)
        return name + "_" if name in RESERVED_TYPES else name

    @property
    def name(self) -> str:
        """The name of its field in Query."""
        return self.fields[""]

    @property
    def type_name(self) -> str:
        """The name of the type of its rows."""
        return self.types.of(self, "")

    @property
    def score_name(self) -> str | None:
        """The name of the field with a row's score; None: the rows cannot be searched."""
        return Names((*column_names(self.table), *self.relations)).take("_score") if self.searches else None

    @property
    def table(self) -> Table:
        assert isinstance(self.relation, Table)
        return self.relation

    @property
    def is_collection(self) -> bool:
        return isinstance(self.relation, Table) and self.relation.is_flexible

    @property
    def row_key(self) -> tuple[int, ...]:
        """The columns that always order the rows. A view has none, nor has a table whose key the role may not read:
        an order or a cursor would tell it."""
        table = self.relation
        if not isinstance(table, Table) or (
            self.grants is not None and not (self.attributes and (table.has_hidden_key or self.primary_key))
        ):
            return ()
        return tuple(number or plan.ROW_KEY for number in table.primary_key)

    @property
    def inserted(self) -> Mapping[str, Attribute]:
        """The attributes that a new row may be given."""
        return self._writable("insert", self.attributes if self.grants is None else self.grants.inserted)

    @property
    def updated(self) -> Mapping[str, Attribute]:
        """The attributes that an update may set. An update of a table finds its rows by their keys."""
        if self.grants is None:
            return self._writable("update", self.attributes)
        return self._writable("update", self.grants.updated if self.row_key or self.is_view else {})

    def _writable(self, verb: str, attributes: Mapping[str, Attribute]) -> Mapping[str, Attribute]:
        relation = self.relation
        if isinstance(relation, Record) or not self._takes(verb):
            return {}
        if isinstance(relation, Table):
            columns = {column.id for column in relation.columns if not column.generated and column.identity != "always"}
        else:
            columns = relation.assignable_columns(verb.upper()) or set()
        return {
            name: item for name, item in attributes.items() if item.column in columns and verb not in item.tags.omitted
        }

    def _takes(self, verb: str) -> bool:
        """Whether SQL can change the rows so, and no comment omits that."""
        relation = self.relation
        if isinstance(relation, Record) or verb in self.tags.omitted:
            return False
        return isinstance(relation, Table) or relation.assignable_columns(verb.upper()) is not None

    @property
    def is_view(self) -> bool:
        return isinstance(self.relation, View)

    @property
    def verbs(self) -> list[str]:
        """The verbs of the entity's mutations."""
        inserts, updates = bool(self.inserted), bool(self.updated)
        deletes = bool(self.row_key or self.is_view) and (self.grants is None or self.grants.deletes)
        if self.grants is None and not self.is_view:  # a table whose columns are all generated has them, too
            inserts, updates = self._takes("insert"), self._takes("update")
        return [
            verb
            for verb, has in (
                ("insert", inserts),
                ("update", updates),
                ("delete", deletes and self._takes("delete")),
                ("upsert", inserts and updates and self.keys and self.upsert_keys),
            )
            if has
        ]

    @property
    def upsert_keys(self) -> list[Key]:
        deferrable = {index.id for index in self.table.indexes if index.is_deferrable}
        return [key for key in self.keys if key.index not in deferrable]

    @property
    def primary_key(self) -> Key | None:
        return next((key for key in self.keys if key.index == self.relation.id), None)

    def at(self, location: Place) -> Attribute:
        """The attribute of a column, or of a field in it; a new attribute for a field that no document is known to
        have."""
        path = tuple(map(str, location.path))
        attribute = next(
            (
                item
                for item in self.attributes.values()
                if item.column == location.column and item.path == path and item.name != DOCUMENT
            ),
            None,
        )
        return attribute or Attribute(field_name("_".join(path)), ANY, True, location.column, path)

    def add_key(self, items: tuple[Attribute, ...], index: int) -> None:
        taken = Names(key.name for key in self.keys)
        self.keys.append(Key(taken.take(_by(items)), items, index))


def full_name(catalog: Catalog, item: Table | View | Function | Composite | Enumeration) -> str:
    """The name, behind that of its schema unless this is the default one."""
    schema = catalog.schema_by_id(item.schema).name
    return item.name if schema == DEFAULT_SCHEMA else f"{schema}_{item.name}"


def entities(
    catalog: Catalog,
    database: str,
    infer_fields: Callable[[Table], KnownFields],
    types: TypeNames,
    names: Names,
    before: Mapping[int, Entity] | None = None,
) -> dict[int, Entity]:
    """All tables, views and collections of a database, by id. Their names are taken from `types`, and from `names`,
    those of Query's fields. `before`: the entities of another catalog, whose attributes serve for equal tables."""
    by_id: dict[int, Entity] = {}
    of_database = catalog.database(database)
    for schema in [] if of_database is None else catalog.schemas(of_database.id):
        everything: list[Table | View] = [*catalog.tables(schema.id), *catalog.views(schema.id)]
        for relation in everything:
            tags = tags_of(relation.comment)
            if READ in tags.omitted:
                continue
            entity = by_id[relation.id] = Entity(relation, tags.name or full_name(catalog, relation), types)
            if isinstance(relation, View):
                add_view_columns(entity, relation)
            elif relation.is_flexible:
                _add_fields(entity, infer_fields(relation))
            elif before and (old := before.get(relation.id)) is not None and old.relation is relation:
                entity.attributes = {name: item for name, item in old.attributes.items() if item.record is None}
                entity.keys, entity.searches = old.keys, old.searches
            else:
                _add_columns(entity)
                _add_searches(entity)
    for kinds in (_TYPES, *_LATER_TYPES):
        for number in sorted(by_id):
            types.claim(by_id[number], kinds)
    _name_fields(by_id, names)
    _add_relations(catalog, by_id)
    return by_id


def renewed_entities(
    by_id: Mapping[int, Entity], before: Mapping[int, KnownFields], infer_fields: Callable[[Table], KnownFields]
) -> dict[int, Entity] | None:
    """The entities, with new ones for collections whose known fields have changed since `before`. None: build all
    again, because one of these has relations."""
    result = dict(by_id)
    for number, entity in by_id.items():
        if entity.is_collection and (now := infer_fields(entity.table)).version != before[number].version:
            if entity.relations:
                return None
            result[number] = Entity(entity.relation, entity.full_name, entity.types, fields=entity.fields)
            _add_fields(result[number], now)
    return result


def _name_fields(by_id: dict[int, Entity], names: Names) -> None:
    """Names the fields of all entities, in the order in which their tables and keys were created."""
    things: list[tuple[int, Entity, Key | None]] = [(number, entity, None) for number, entity in by_id.items()]
    things += [(key.index, entity, key) for entity in by_id.values() for key in entity.keys]
    for _, entity, key in sorted(things, key=lambda thing: thing[0]):
        if key is None:
            name = names.take(entity.base_name, other=spelled(entity.full_name))
            entity.fields = {"": name, **{ending: names.take(name + ending) for ending in (*ROWS_FIELDS[1:], DELTAS)}}
        else:
            entity.fields[key.index] = names.take(entity.name + key.name)


def add_view_columns(entity: Entity, view: View | Record) -> None:
    comments = dict(view.column_comments) if isinstance(view, View) else {}
    tags = [tags_of(comments.get(position + 1, "")) for position in range(len(view.column_names))]
    for position, name in enumerate(_names(view.column_names, tags)):
        entity.attributes[name] = Attribute(name, view.column_types[position], True, position, (), tags[position])


def _names(columns: Iterable[str], tags: Iterable[Tags]) -> list[str]:
    names = Names(RESERVED_ATTRIBUTES)
    wanted = [(own.name or column) + "_text" * own.is_object for column, own in zip(columns, tags, strict=True)]
    return [names.take(field_name(column), other=spelled(column)) for column in wanted]


def column_names(table: Table) -> list[str]:
    """The names of the attributes for the table's columns."""
    wanted = [column.name + "2" * column.has_namesake for column in table.columns]
    return _names(wanted, [tags_of(column.comment) for column in table.columns])


def _add_columns(entity: Entity) -> None:
    table = entity.table
    for name, column in zip(column_names(table), table.columns, strict=True):
        is_nullable = column.is_nullable and column.id not in table.primary_key
        entity.attributes[name] = Attribute(name, column.type, is_nullable, column.id, (), tags_of(column.comment))
    keys = {} if table.has_hidden_key else {table.primary_key: table.id}
    for index in table.indexes:
        if index.is_key:
            keys.setdefault(tuple(part.column or 0 for part in index.columns), index.id)
    for columns, number in keys.items():
        items = tuple(entity.at(Place(column)) for column in columns)
        if number == table.id or not _are_omitted(items):
            entity.add_key(items, number)


def _are_omitted(items: Iterable[Attribute]) -> bool:
    return any(READ in item.tags.omitted for item in items)


def _add_searches(entity: Entity) -> None:
    """An indexed expression is named after its columns: body, titleAndBody."""
    for item in Searchable.all_of(entity.table):
        if _are_omitted(entity.at(Place(column)) for column in item.columns):
            continue
        members = entity.searches.setdefault(SEARCH if item.is_text else NEAR, {})
        name = field_name("_and_".join([entity.at(Place(column)).name for column in item.columns]))
        members[name if len(item.columns) == 1 else Names((*entity.attributes, *members)).take(name)] = item


def _add_fields(entity: Entity, inferred: KnownFields) -> None:
    """Adds the attributes of a collection. A field that no validator declares is left out if its name is taken, because
    such fields change with the documents: requests can still read the whole document."""
    table = entity.table
    key, fields = table.columns
    names = Names((*RESERVED_ATTRIBUTES, FLEXIBLE_KEY, DOCUMENT))
    declared = {item.name: item for item in KnownFields.declared(table)}
    for item in inferred:
        if item.name == FLEXIBLE_KEY:
            entity.attributes[FLEXIBLE_KEY] = Attribute(FLEXIBLE_KEY, item.type, False, key.id)
            entity.keys.append(Key("ById", (entity.attributes[FLEXIBLE_KEY],), table.id))
        elif (name := _known_name(names, item)) is not None:
            entity.attributes[name] = Attribute(
                name,
                item.type,
                True,
                fields.id,
                (item.name,),
                members=_members(fields.id, (item.name,), item, declared.get(item.name)),
            )
    entity.attributes[DOCUMENT] = Attribute(DOCUMENT, fields.type, False, fields.id)


def _known_name(names: Names, item: KnownField) -> str | None:
    """The name of a field's attribute; None: the field is left out."""
    wanted, other = field_name(item.name), spelled(item.name)
    if item.is_declared or names.is_free(wanted) or names.is_free(other):
        return names.take(wanted, other=other)
    return None


def _members(
    column: int, path: tuple[str, ...], inferred: KnownField, declared: KnownField | None
) -> tuple[Attribute, ...]:
    """The members of an object with declared fields: these, and those that its documents have. An object without
    declared fields has none: its documents may change, and requests that select its fields would become invalid."""
    if declared is None or declared.type != JSON or not declared.fields:
        return ()
    inner, names = {item.name: item for item in declared.fields}, Names()
    return tuple(
        [
            Attribute(
                name,
                item.type,
                True,
                column,
                (*path, item.name),
                members=_members(column, (*path, item.name), item, inner.get(item.name)),
            )
            for item in inferred.fields or declared.fields
            if (name := _known_name(names, item)) is not None
        ]
    )


def _by(items: Iterable[Attribute]) -> str:
    """ByOrigin, ByYearAndMonth."""
    names = [item.name for item in items]
    return "By" + "And".join(name[:1].upper() + name[1:] for name in names)


def _add_relations(catalog: Catalog, by_id: dict[int, Entity]) -> None:
    """Adds the relations of foreign keys and declared references, in both directions."""
    declared = [one for one in catalog.all_relations() if READ not in reference_tags(one).omitted]
    references = [one for one in declared if one.table.id in by_id and one.target.id in by_id]
    names = {number: Names((*RESERVED_ATTRIBUTES, *entity.attributes)) for number, entity in by_id.items()}
    for near, far in junctions(catalog, by_id):  # a name that was chosen goes before those that are derived
        if chosen := reference_tags(far).many_name:
            names[near.target.id].take(field_name(chosen), ROWS_FIELDS)
    for reference in references:
        entity, other = by_id[reference.table.id], by_id[reference.target.id]
        ends, others = _ends(entity, reference.places), _ends(other, reference.target_places)
        endings = ("",) if reference.is_unique else ROWS_FIELDS
        tags = reference_tags(reference)
        name = field_name(tags.name) if tags.name else stem(ends)
        if not name or not names[reference.table.id].is_free(name, endings):
            name = other.base_name + _by(ends)
        name = names[reference.table.id].take(name, endings)
        is_nullable = (
            not reference.is_enforced
            or any(item.is_nullable for item in ends)
            or any(key.is_deferrable for key in reference.table.foreign_keys if key.name == reference.name)
        )
        entity.relations[name] = Relation(
            name, reference.target.id, ends, others, not reference.is_unique, is_nullable, True, tags=tags
        )
    counts = Counter((one.table.id, one.target.id) for one in references)
    for reference in references:
        entity, other = by_id[reference.target.id], by_id[reference.table.id]
        ends, others = _ends(entity, reference.target_places), _ends(other, reference.places)
        is_list, tags = not reference.table.is_unique_in(reference.places), reference_tags(reference)
        name, endings = other.base_name, ROWS_FIELDS if is_list else ("",)
        if tags.reverse_name:
            name = field_name(tags.reverse_name)
        elif (
            not names[reference.target.id].is_free(name, endings) or counts[other.relation.id, reference.target.id] > 1
        ):
            name += _by(others)
        name, sole_name = names[reference.target.id].take(name, endings), "" if tags.reverse_name else other.base_name
        entity.relations[name] = Relation(
            name, reference.table.id, ends, others, is_list, True, False, tags=tags, sole_name=sole_name
        )
    _add_relations_of_views(catalog, declared, by_id, names)


def junctions(catalog: Catalog, by_id: Mapping[int, Entity]) -> Iterator[tuple[Relationship, Relationship]]:
    """Yields each two references of a table whose columns are unique together, in both orders; older tables first."""
    for _, entity in sorted(by_id.items()):
        table = entity.relation
        if isinstance(table, Table) and len(table.foreign_keys) + len(table.references) > 1:
            references = [
                one
                for one in catalog.relations_from(table)
                if one.is_unique and one.target.id in by_id and not table.is_unique_in(one.places)
            ]
            for near, far in itertools.permutations(references, 2):
                if table.is_unique_in((*near.places, *far.places)):
                    yield near, far


def reference_tags(reference: Relationship) -> Tags:
    return tags_of(next((key.comment for key in reference.table.foreign_keys if key.name == reference.name), ""))


def _add_relations_of_views(
    catalog: Catalog, declared: Sequence[Relationship], by_id: dict[int, Entity], names: Mapping[int, Names]
) -> None:
    """They are named after those of tables, and so take no name of these."""
    relations = [entity.relation for _, entity in sorted(by_id.items()) if not isinstance(entity.relation, Record)]
    references = [
        (source, target)
        for source, target in references_of_views(catalog, declared, relations)
        if source.relation in by_id and target.relation in by_id
    ]
    counts = Counter((source.relation, target.relation) for source, target in references)
    for refers in (True, False):
        for source, target in references:
            own, far = (source, target) if refers else (target, source)
            entity, other = by_id[own.relation], by_id[far.relation]
            ends, others = _ends(entity, map(Place, own.columns)), _ends(other, map(Place, far.columns))
            endings, taken = ("",) if far.is_unique else ROWS_FIELDS, names[own.relation]
            is_table = isinstance(other.relation, Table) and other.relation.materialized is None
            name = sole_name = stem(ends) if refers and is_table else other.base_name
            if (
                not name
                or not taken.is_free(name, endings)
                or (name == other.base_name and counts[source.relation, target.relation] > 1)
            ):
                name = other.base_name + _by(ends if refers else others)
            name = taken.take(name, endings)
            entity.relations[name] = Relation(
                name, far.relation, ends, others, not far.is_unique, True, refers, False, sole_name=sole_name
            )


def _ends(entity: Entity, locations: Iterable[Place]) -> tuple[Attribute, ...]:
    return tuple(entity.at(location) for location in locations)


def stem(ends: Sequence[Attribute]) -> str:
    """customer for customer_id, and for customerId in documents."""
    name = ends[0].path[-1] if ends[0].path else ends[0].name
    found = re.fullmatch(r"(.+?)(?:_id|Id)", name)
    return field_name(found[1]) if len(ends) == 1 and found else ""
