"""What an object depends on, part by part. DROP and pg_depend both read this.

    table item                               uses   schema public
      column mood of table item                     type mood
      default value for column id of ...            sequence item_id_seq
      index item_name_idx                           function folded(text), extension pg_trgm

A DROP with CASCADE removes the part that uses the dropped object, and the whole object only if it has no such part.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from functools import lru_cache
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import astuple, replace

from phantomdb.query.catalog import objects, resolved
from phantomdb.query.catalog.catalog import Catalog, Mentions, Relation, container_of, relation_named
from phantomdb.query.catalog.dependencies import parts
from phantomdb.query.catalog.extensions import EXTENSIONS, extension_used_by, is_always_there
from phantomdb.query.catalog.kinds import KINDS, describe
from phantomdb.query.catalog.maps import PersistentMap
from phantomdb.query.catalog.objects import (
    CatalogObject,
    Check,
    Column,
    Domain,
    Extension,
    ForeignKey,
    Function,
    FunctionParameter,
    Index,
    Policy,
    Table,
    Trigger,
    View,
)
from phantomdb.query.catalog.policies import describe_policy
from phantomdb.query.catalog.relation_names import named_by, relation_text
from phantomdb.query.catalog.triggers import table_for
from phantomdb.query.plans import plan
from phantomdb.query.types import UserRange
from phantomdb.query.values import Composite, Type


class Default(NamedTuple):
    """The default value of a column, or of a domain if `column` is None."""

    column: Column | None = None


class Field(NamedTuple):
    """A field of a composite type."""

    name: str


Part = Column | Field | Default | Check | ForeignKey | Index | Trigger | Policy
_WITHOUT_IDS = frozenset(
    {Column, objects.StoredExpression, plan.Column, plan.Literal, plan.ScanColumn, plan.Item}
    | {resolved.Resolved, resolved.ColumnName, resolved.Label, resolved.Alias}
)
BY_NAME = -1  # in mentioned_in(): some relation or extension


class Dependency(NamedTuple):
    """A part of `owner`, or all of it if `part` is None, needs the objects with the ids `on`. `is_automatic`: it is
    dropped with them even without CASCADE, as a sequence is with its table."""

    owner: CatalogObject
    part: Part | None
    on: set[int]
    is_automatic: bool = False

    def describe(self) -> str:
        owner = describe(self.owner)
        match self.part:
            case Column(name=name) | Field(name=name):
                return f"column {name} of {owner}"
            case Default(column=column):
                return "default value for " + (f"column {column.name} of {owner}" if column else owner)
            case Check(name=name) | ForeignKey(name=name):
                return f"constraint {name} on {owner}"
            case Index(name=name):
                return f"index {name}"
            case Trigger(name=name):
                return f"trigger {name} on {owner}"
            case Policy() as policy if isinstance(self.owner, Table):
                return describe_policy(self.owner, policy)
        return owner


def dependencies(catalog: Catalog, item: CatalogObject, search_path: Sequence[str] = ()) -> Iterator[Dependency]:
    """All that `item` needs. `search_path` finds the sequences that calls such as nextval('receipt') name."""
    database = catalog.database_of(item)
    yield Dependency(item, None, {container_of(item)}, isinstance(item, Extension) and is_always_there(item.name))
    if required := catalog.extensions(database).get(_required_by(item)):
        yield Dependency(item, None, {required.id})
    for number, is_automatic in _wholes(item):
        yield Dependency(item, None, {number}, is_automatic)
    for part, definition, ids in _parts(item):
        used = set() if definition is None else used_by(catalog, database, definition, search_path)
        used.update(filter(None, ids))
        used.discard(item.id)
        if used:
            yield Dependency(item, part, used)


def _required_by(item: CatalogObject) -> str:
    """The extension that an object needs as a whole, if any."""
    if isinstance(item, objects.SearchConfiguration):
        return "unaccent" if any("unaccent" in chain for _, chain in item.mappings) else ""
    return EXTENSIONS[item.name].requires if isinstance(item, Extension) and item.name in EXTENSIONS else ""


def mentioning(catalog: Catalog, ids: Collection[int], *, with_relations: bool = True) -> list[CatalogObject]:
    """The objects for which mentioned_in() has one of the ids, in the order of their own. Tables and views take long to
    search, so they can be left out."""
    indexes = [_mentions(catalog, of_relations).users for of_relations in {False, with_relations}]
    users = {user for index in indexes for number in ids for user in index.get(number, ())}
    return [catalog.objects[user] for user in sorted(users)]


def _mentions(catalog: Catalog, of_relations: bool) -> Mentions:
    """Those of the catalog's relations, or of its other objects. They are made from the ones that were asked for last,
    by searching the objects that differ."""
    known = catalog.mentions.get(of_relations) or Mentions(PersistentMap(), PersistentMap(), PersistentMap())
    changed = catalog.objects.differences(known.objects)
    gone = [number for number in changed if number in known.by_user]
    items = filter(None, map(catalog.get, changed))
    found = {item.id: mentioned_in(item) for item in items if isinstance(item, Relation) is of_relations}
    toggled: defaultdict[int, set[int]] = defaultdict(set)  # by id, the users that it gains or loses
    for user in {*gone, *found}:
        for number in known.by_user.get(user, frozenset()) ^ found.get(user, frozenset()):
            toggled[number].add(user)
    now = {number: known.users.get(number, frozenset()) ^ users for number, users in toggled.items()}
    unused = [number for number, users in now.items() if not users]
    users = known.users.changed(unused, [(number, users) for number, users in now.items() if users])
    catalog.mentions[of_relations] = made = Mentions(catalog.objects, known.by_user.changed(gone, found.items()), users)
    return made


def mentioned_in(item: CatalogObject) -> frozenset[int]:
    """The other ids that occur anywhere in an object: all that dependencies() finds but its container, and those of the
    objects that it has a copy of. BY_NAME stands for those that are looked up by a name."""
    found: set[int | None] = {number for number, _ in _wholes(item)}
    if _required_by(item):
        found.add(BY_NAME)
    for _, _, ids in _parts(item):
        found.update(ids)
    for node in parts(item):
        if _may_use(node):
            found.update(_ids_in(node))
            names_index = isinstance(node, resolved.ObjectConstant) and node.index
            if names_index or named_by(node) is not None or extension_used_by(node):
                found.add(BY_NAME)
    return frozenset(filter(None, found - {item.id}))


def _wholes(item: CatalogObject) -> Iterator[tuple[int, bool]]:
    """The objects that this one belongs to, other than its container, and whether it goes with them by itself."""
    if isinstance(item, objects.Sequence) and item.owner is not None:
        yield item.owner[0], True
    elif isinstance(item, UserRange):
        yield item.partner, item.is_multirange
    elif isinstance(item, View) and item.partition is not None:
        yield item.partition.root, True


def _parts(item: CatalogObject) -> Iterator[tuple[Part | None, object, Sequence[int | None]]]:
    """Each part of an object, with what defines the part and the ids that it holds as plain numbers."""
    if isinstance(item, Table):
        yield None, item.materialized or item.partitioning, ()
        yield from ((trigger, trigger.condition, (trigger.function,)) for trigger in item.triggers)
        yield from ((policy, policy, policy.depends_on) for policy in item.policies)
        for column in item.columns:
            if column.domain or column.element_domain or column.generated or not uses_nothing(column.type):
                yield column, (column.type, column.generated), (column.domain, column.element_domain)
            if column.default or column.sequence:
                yield Default(column), column.default, (column.sequence,)
        yield from ((check, check, ()) for check in item.own_checks)
        yield from ((key, None, (key.target,)) for key in item.foreign_keys)
        yield from ((index, index, ()) for index in item.indexes)
    elif isinstance(item, View) and item.partition is not None:
        return  # its parts are stored in the root
    elif isinstance(item, View) and (item.triggers or item.defaults):
        yield None, replace(item, triggers=(), defaults=()), ()
        yield from ((Default(column), column.default, ()) for column in table_for(item).columns if column.default)
        yield from ((trigger, trigger.condition, (trigger.function,)) for trigger in item.triggers)
    elif isinstance(item, Domain):
        yield None, item.type, (item.base_domain,)
        yield Default(), item.default, ()
        yield from ((check, check, ()) for check in item.checks)
    elif isinstance(item, Composite):
        for position, name in enumerate(item.names):
            yield Field(name), item.types[position], item.domains[position : position + 1]
    else:
        yield None, item, item.domains if isinstance(item, Function) else ()


def used_by(catalog: Catalog, database: int, definition: object, search_path: Sequence[str]) -> set[int]:
    """The ids of the objects that a type, an expression, a plan or a tuple of these uses."""
    extensions = catalog.extensions(database)
    used: set[int | None] = set()

    def is_entered(node: Struct) -> bool:
        """A scan also lists columns that nothing reads. On the fields of a named composite type, that type depends."""
        return node is definition or not (type(node) is plan.ScanColumn or (type(node) is Composite and node.id))

    for part in filter(_may_use, parts(definition, is_entered)):
        used.update(_ids_in(part))
        if (text := relation_text(part)) is not None:
            relation = relation_named(catalog, database, search_path, text)
            used.add(None if relation is None else relation.id)
        if extensions and (name := extension_used_by(part)) in extensions and not is_always_there(name):
            used.add(extensions[name].id)
    return {number for number in used if number and catalog.get(number) is not None}


def _ids_in(node: Struct) -> Sequence[int | None]:
    """The ids that one node of a definition holds."""
    if isinstance(node, View):
        return node.id, *node.depends_on
    if type(node) in KINDS:
        return (node.id,)  # type: ignore[attr-defined]
    if isinstance(node, plan.Scan):
        return (node.table,)
    if isinstance(node, (FunctionParameter, objects.Transition)):
        return (node.domain,)
    if isinstance(node, resolved.ObjectName):
        return (node.object,) if node.object else ()
    if isinstance(node, resolved.Range):
        return (node.relation,)
    if isinstance(node, objects.Support):
        return (node.function,)
    return (plan.called_object(node),) if isinstance(node, plan.AnyCall) else ()


@lru_cache(maxsize=256)
def uses_nothing(type_: Type) -> bool:
    """Whether the type is built in and contains no other type or object, as most types are."""
    return not extension_used_by(type_) and not any(
        field and isinstance(field, Struct | tuple) for field in astuple(type_)
    )


def _may_use(node: Struct) -> bool:
    """False for the most common nodes, which hold no id and name nothing."""
    return type(node) not in _WITHOUT_IDS and not (type(node) is Type and uses_nothing(node))
