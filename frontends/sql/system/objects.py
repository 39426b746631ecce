"""The objects of one database, as the system tables list them.

    directory(catalog, "main").owners("item_pkey")      the ids of the objects that have this name, or such a part

A directory is made when a statement first reads the system tables of a catalog, so DDL does not pay for it. It is made
from that of a similar catalog, and shares the members (members.py) of all objects that have not changed. So a question
between the statements of a migration costs what these have changed, however large the catalog is.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping
from functools import cached_property
from typing import Any, TypeVar

from phantomdb.frontends.sql.system.members import Constraint, IndexEntry, Member, TriggerEntry
from phantomdb.frontends.sql.system.oids import COLLATIONS, HashedOids
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.maps import PersistentMap
from phantomdb.query.catalog.objects import Column, Domain, Partition, RoleDefinition, Schema, SchemaObject, Table, View
from phantomdb.query.catalog.partitions import tree
from phantomdb.query.types import Collation, Composite, Type
from phantomdb.query.types.user_oids import FIRST, HASHED, PARTS

T = TypeVar("T")
K = TypeVar("K", bound=Hashable)
Members = PersistentMap[int, Member]  # by the ids of their objects
KEPT_DIRECTORIES = 8  # sessions see different catalogs, inside transactions and with temporary tables


class Directory:
    """One database in one catalog. `before`: the directory of the same database in another catalog."""

    def __init__(self, catalog: Catalog, database: str, before: Directory | None = None) -> None:
        self.catalog, self.database = catalog, catalog.database(database)
        self.schemas = [] if self.database is None else catalog.schemas(self.database.id)
        self._schemas = {schema.id: schema for schema in self.schemas}
        changed = set(catalog.objects.differences(before.catalog.objects)) if before else set()
        # any row may name a role
        if before is None or any(
            isinstance(catalog.get(one) or before.catalog.get(one), RoleDefinition) for one in changed
        ):
            before, changed = None, set(catalog.objects)
        self._members: Members = before._members if before else PersistentMap()
        self._indexes: dict[object, tuple[Members, PersistentMap[Any, frozenset[int]]]] = (
            dict(before._indexes) if before else {}
        )
        self._renew(self.with_dependents(changed))

    def _renew(self, numbers: set[int]) -> None:
        catalog, taken = self.catalog, self.index_by(_identifiers)
        hashed = HashedOids(lambda number: not numbers.issuperset(taken.get(number, ())))
        made: dict[int, Member] = {}

        def member(number: int) -> Member | None:
            return made.get(number) if number in numbers else self._members.get(number)

        def parent(number: int) -> Member | None:
            partition = tree.partition_of(catalog, number)
            return None if partition is None else member(partition.parent)

        for number in sorted(numbers, key=lambda number: (len(tree.ancestors(catalog, number)), number)):
            if isinstance(item := catalog.get(number), SchemaObject) and item.schema in self._schemas:
                made[number] = Member(catalog, item, parent(number), hashed)
        for number, new in made.items():
            new.add_constraints(parent(number), member, hashed)
        self._members = self._members.changed([number for number in numbers if number in self._members], made.items())

    def with_dependents(self, numbers: Collection[int]) -> set[int]:
        """The ids, and those of the objects whose rows may tell of them."""
        found = {*numbers, *(user.id for number in numbers for user in self.catalog.users(number))}
        return found.union(*[tree.descendants(self.catalog, number) for number in found])

    def index_by(self, keys_of: Callable[[Directory, Member], Iterable[K]]) -> Mapping[K, frozenset[int]]:
        """Maps each key that `keys_of` gives for some member to the ids of these members. `keys_of` is called once for
        each member, also across directories, so its keys must depend on nothing but the object and those that it
        uses."""
        indexed, index = self._indexes.get(keys_of) or (PersistentMap(), PersistentMap())
        if indexed is self._members:
            return index
        left: defaultdict[K, set[int]] = defaultdict(set)
        come: defaultdict[K, set[int]] = defaultdict(set)
        for number in self._members.differences(indexed):
            old, new = indexed.get(number), self._members.get(number)
            if new is not None and keys_of not in new.kept:
                new.kept[keys_of] = tuple(keys_of(self, new))
            for member, ids in ((old, left), (new, come)):
                for key in member.kept[keys_of] if member else ():
                    ids[key].add(number)
        now = {key: index[key] - ids for key, ids in left.items()}
        now |= {key: now.get(key, index.get(key, frozenset())) | ids for key, ids in come.items()}
        index = index.changed([key for key in now if key in index], [pair for pair in now.items() if pair[1]])
        self._indexes[keys_of] = self._members, index
        return index

    # ---------------------------------------------------------------- one object or part

    def member(self, number: int) -> Member | None:
        """By the id of its object."""
        return self._members.get(number)

    def owners(self, identifier: int | str) -> Collection[int]:
        """The ids of the objects that have this oid or name, themselves or in one of their parts."""
        if isinstance(identifier, int) and FIRST <= identifier < HASHED:
            number = (identifier - FIRST) // PARTS
            if number in self._members:
                return (number,)
        return self.index_by(_identifiers).get(identifier, ())

    def _owner(self, number: int) -> Member | None:
        return next(map(self.member, self.owners(number)), None)

    def table(self, number: int) -> Table | None:
        """By its id."""
        member = self.member(number)
        return member.item if member and isinstance(member.item, Table) else None

    def index(self, number: int) -> IndexEntry | None:
        """By its oid, as the next three."""
        return member.indexes.get(number) if (member := self._owner(number)) else None

    def constraint(self, number: int) -> Constraint | None:
        return member.constraints.get(number) if (member := self._owner(number)) else None

    def trigger(self, number: int) -> TriggerEntry | None:
        return member.triggers.get(number) if (member := self._owner(number)) else None

    def default(self, number: int) -> tuple[Table, Column] | None:
        return member.defaults.get(number) if (member := self._owner(number)) else None

    def indexes_of(self, table: Table) -> Iterable[IndexEntry]:
        return self._members[table.id].indexes.values()

    def partition(self, table: Table) -> Partition | None:
        return tree.partition_of(self.catalog, table.id)

    # ---------------------------------------------------------------- many

    def select(self, numbers: Iterable[int]) -> Selection:
        """The members with these ids; other ids are passed over."""
        found = [(self._schemas[member.item.schema], member) for member in map(self.member, numbers) if member]
        found.sort(key=lambda pair: (pair[0].name, pair[1].item.name, pair[1].item.id))
        return Selection(found)

    @cached_property
    def everything(self) -> Selection:
        return self.select(self._members)

    @cached_property
    def collations(self) -> list[Collation]:
        """The database's own collations, and those of ICU's hundreds of built-in ones that a column or a type has."""
        always = [Collation(0, 0, name, "und") for name in ("und-x-icu", "unicode")]
        found = sorted(self.index_by(_collations), key=lambda collation: (bool(collation.id), collation.name))
        # collations are equal whatever their comments, so the key may be an earlier state of one
        current = [member.item if (member := self.member(one.id)) else one for one in found]
        return [item for item in dict.fromkeys([*always, *current]) if isinstance(item, Collation)]


class Selection:
    """Members of a directory with their schemas, in the order of the names of schema and object."""

    def __init__(self, members: list[tuple[Schema, Member]]) -> None:
        self.members = members

    def all(self, kind: type[T]) -> Iterator[tuple[Schema, T]]:
        return ((schema, member.item) for schema, member in self.members if isinstance(member.item, kind))

    @property
    def objects(self) -> Iterator[tuple[Schema, SchemaObject]]:
        return ((schema, member.item) for schema, member in self.members)

    @property
    def indexes(self) -> Iterator[IndexEntry]:
        return (entry for _, member in self.members for entry in member.indexes.values())

    @property
    def constraints(self) -> Iterator[Constraint]:
        return (entry for _, member in self.members for entry in member.constraints.values())

    @property
    def triggers(self) -> Iterator[TriggerEntry]:
        return (entry for _, member in self.members for entry in member.triggers.values())

    @property
    def defaults(self) -> Iterator[tuple[int, Table, Column]]:
        """Each with its oid."""
        return ((number, *pair) for _, member in self.members for number, pair in member.defaults.items())


def _identifiers(_directory: Directory, member: Member) -> Iterator[int | str]:
    return member.identifiers()


def _collations(_directory: Directory, member: Member) -> list[Collation]:
    item = member.item
    types: list[Type] = []
    if isinstance(item, Collation):
        return [item]
    if isinstance(item, Table):
        types += [column.type for column in item.columns]
        types += [part.expression.bound.type for index in item.indexes for part in index.columns if part.expression]
    elif isinstance(item, Domain):
        types.append(item.type)
    elif isinstance(item, View | Composite):
        types += item.column_types if isinstance(item, View) else item.types
    found = filter(None, [type_.innermost.collation for type_ in types])
    return [collation for collation in found if not collation.id and collation.name not in COLLATIONS]


_recent: list[tuple[str, Directory]] = []  # with the names of their databases, the newest first


def directory(catalog: Catalog, database: str) -> Directory:
    recent = _recent[:]
    for name, cached in recent:
        if cached.catalog is catalog and name == database:
            return cached
    own = catalog.database(database)
    similar = [cached for _, cached in recent if own and cached.database and cached.database.id == own.id]
    before = min(similar, key=lambda cached: catalog.objects.distance(cached.catalog.objects), default=None)
    made = Directory(catalog, database, before)
    _recent[:] = [(database, made), *recent[: KEPT_DIRECTORIES - 1]]
    return made
