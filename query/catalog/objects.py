"""The objects of the catalog: immutable values with ids that are never reused.

    Database --< Schema --< Table --< Column, Index, Check, ForeignKey
                        --< View, Sequence, Domain, Function, PipelineView; Enumeration, Composite (values.py)
             --< Extension
    RoleDefinition

An expression (default, check, generated column, index, predicate) runs as `bound`, the plan's expression over column
ids (query/plans/plan.py). It is shown and bound again from `resolved` (resolved/), which is None if an earlier release
or another frontend has stored it. `text` is printed from that, in the user's words. The same holds for views.

`owned_by` is the name of the role that owns an object; it is empty if the admin does (query/access/owners.py).
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Container, Iterable, Iterator
from enum import StrEnum
from itertools import starmap

from msgspec import field
from msgspec.structs import replace

from phantomdb.query.catalog.keys import LARGE_VALUES
from phantomdb.query.catalog.resolved import Resolved
from phantomdb.query.plans.plan import Expression, Literal, Query
from phantomdb.query.support.structs import IgnoresLastField, PublicStruct
from phantomdb.query.types import Collation, UserRange
from phantomdb.query.values import BIGINT, BOOL, JSON_AS_JSONB, Composite, Enumeration, Type

# Names that exist in every database.
DEFAULT_DATABASE = "main"
DEFAULT_SCHEMA = "public"
USER_SCHEMA = "$user"  # in a search path: the schema with the name of the role
TEMPORARY_SCHEMA = "pg_temp"  # each session has its own: query/tables/temporary.py
SYSTEM_SCHEMA_ID = 0  # stands for pg_catalog, which is no object of the catalog

# The two columns of a collection.
FLEXIBLE_KEY = "_id"
FLEXIBLE_FIELDS = "_fields"


class StoredExpression(IgnoresLastField, PublicStruct, frozen=True):
    """The columns of the table appear in `bound` as plan.Column with the stored column's id. If users' functions were
    inlined into it, `with_calls` is the expression before that: it is inlined again when one of them is replaced."""

    text: str
    bound: Expression
    with_calls: Expression | None = None
    resolved: Resolved | None = None

    def changed(self, change: Callable[[Expression], Expression]) -> StoredExpression:
        return replace(self, bound=change(self.bound), with_calls=self.with_calls and change(self.with_calls))

    def places(self) -> Iterator[Place]:
        """The columns that it reads, and the fields with the objects around them."""
        from phantomdb.query.plans.rewrite import columns_and_fields

        return starmap(Place, columns_and_fields(self.bound))


class RoleSetting(PublicStruct, frozen=True):
    """ALTER ROLE ... SET: a setting with which the role's connections begin."""

    name: str
    value: str
    database: int = 0  # only in this one; 0: in all


class RoleDefinition(PublicStruct, frozen=True):
    """CREATE ROLE. Grants, policies and memberships name a role by its name. Reader and writer (query/roles.py) have a
    definition only once they are altered."""

    id: int
    name: str
    member_of: tuple[str, ...] = ()
    inherits: bool = True  # it has the rights of these without SET ROLE
    bypasses_policies: bool = False  # BYPASSRLS
    reads_past: bool = False  # REPLICATION: AS OF, and feeds from an earlier commit
    can_log_in: bool = False  # by its password; keys and tokens do not ask
    password: str = ""  # its verifier: query/access/passwords.py
    valid_until: datetime.datetime | None = None  # of the password
    creates_databases: bool = False  # CREATEDB
    settings: tuple[RoleSetting, ...] = ()
    had_password: bool = False  # it was removed
    comment: str = ""
    creates_roles: bool = False  # CREATEROLE
    admin_of: tuple[str, ...] = ()  # those of `member_of` that it has WITH ADMIN OPTION
    creator: int = 0  # the id of the role that has created it, and so administers it without being a member
    connection_limit: int = -1  # -1: none

    @property
    def is_user(self) -> bool:
        """Whether clients may know its name as one to log in with."""
        return self.can_log_in or self.had_password or bool(self.password)


class Grant(PublicStruct, frozen=True):
    """One privilege, such as "select", of one role. An object's `grants` are None until its first GRANT or REVOKE."""

    role: str
    privilege: str
    column: int = 0  # id, or in a view the position from 1; 0: the whole object
    grantor: str = ""  # the role that has passed it on; empty: the owner, whoever that is
    is_grantable: bool = False  # WITH GRANT OPTION


class DefaultGrant(PublicStruct, frozen=True):
    """ALTER DEFAULT PRIVILEGES: each new object of the kind gets the grant."""

    kind: str  # "table" (views, too), "sequence", "function", "schema", "type"
    grant: Grant
    schema: int = 0  # only in this one; 0: anywhere
    creator: str = ""  # FOR ROLE: it holds for the objects of this role; empty: of the admin
    is_revoked: bool = False  # instead, the object lacks this grant, which it would have by itself

    @property
    def is_stored_apart(self) -> bool:
        """Whether earlier releases would misread it: see storage.py."""
        return self.is_revoked or self.kind == "type"


class Usage(PublicStruct, frozen=True):
    """The grants on a type or a language: query/access/usages.py."""

    database: int
    id: int  # of the type; 0 for a language
    name: str
    grants: tuple[Grant, ...] | None = None
    owned_by: str = ""


class Policy(PublicStruct, frozen=True):
    """CREATE POLICY. The conditions may have subqueries: of their columns only those that no subquery creates are the
    table's, and views in them are plan.ViewScan."""

    name: str
    command: str  # "all", "select", "insert", "update" or "delete"
    roles: tuple[str, ...]
    using: StoredExpression | None = None  # for rows that exist
    check: StoredExpression | None = None  # for new rows; None: `using`
    is_restrictive: bool = False
    depends_on: tuple[int, ...] = ()  # ids of the tables and views in its subqueries


class Database(PublicStruct, frozen=True):
    id: int
    name: str
    grants: tuple[Grant, ...] | None = None
    default_grants: tuple[DefaultGrant, ...] = ()
    extensions: tuple[str, ...] = ()  # those that need no Extension: extensions.py
    comment: str = ""
    owned_by: str = ""
    settings: tuple[tuple[str, str], ...] = ()  # ALTER DATABASE ... SET: (name, value) with which connections begin
    usages: tuple[Usage, ...] = ()
    collation: Collation | None = None  # of texts that name none; None: by code point
    lc_collate: str = "C"  # these two are only shown
    lc_ctype: str = "C"
    connection_limit: int = -1  # -1: none


class Schema(PublicStruct, frozen=True):
    id: int
    database: int
    name: str
    grants: tuple[Grant, ...] | None = None
    comment: str = ""
    owned_by: str = ""


class Extension(PublicStruct, frozen=True):
    """CREATE EXTENSION. Its name is unique in the database; `schema` is where SQL finds its types and functions."""

    id: int
    database: int
    schema: int
    name: str
    comment: str = ""
    owned_by: str = ""


class Column(PublicStruct, frozen=True):
    id: int  # within the table; ROW_ID is the hidden key
    name: str
    type: Type
    is_nullable: bool = True
    default: StoredExpression | None = None
    generated: StoredExpression | None = None  # computed from other columns whenever the row is written
    identity: str = ""  # "always", "by default" or empty
    sequence: int | None = None  # id of the sequence behind identity or serial
    missing: object = None  # the value in rows written before ADD COLUMN
    comment: str = ""
    domain: int | None = None  # id of its domain; `type` is then the domain's base type
    collation: str = ""  # the name of one by code point, as declared; any other is part of the type
    element_domain: int | None = None  # id of the domain of which it is an array
    has_other_stems: bool = False  # its values may be of another stemmer than the table's
    has_namesake: bool = False  # GraphQL had a field of its name when it was added or renamed


ROW_ID = 0  # column id of the hidden key; a user's columns begin at 1


class IndexState(StrEnum):
    WRITE_ONLY = "write_only"  # maintained by writes, but not yet complete
    PUBLIC = "public"
    DROPPING = "dropping"


class IndexColumn(PublicStruct, frozen=True):
    """A stored column, an expression, or a path into a JSON column or a flexible row."""

    column: int | None = None
    expression: StoredExpression | None = None
    path: tuple[str | int, ...] = ()
    is_descending: bool = False
    nulls_first: bool = False
    operator_class: str = ""  # as declared
    exclusion: str = ""  # in an exclusion constraint: the operator after WITH

    def type_in(self, table: Table) -> Type:
        """The type of the expression or of the column; for a path, that of the whole column."""
        return table.column_by_id(self.column or 0).type if self.expression is None else self.expression.bound.type


StorageParameters = tuple[tuple[str, str], ...]  # (name, value), such as fillfactor; they are only shown


class Index(PublicStruct, frozen=True):
    id: int
    name: str
    columns: tuple[IndexColumn, ...]
    is_unique: bool = False
    is_constraint: bool = False  # created by UNIQUE or EXCLUDE: dropped as a constraint
    is_deferrable: bool = False
    is_deferred: bool = False  # initially
    nulls_distinct: bool = True
    predicate: StoredExpression | None = None  # partial index: only rows for which it is true
    is_multi_key: bool = False  # an array has an entry for each of its elements
    ttl_s: float | None = None  # rows expire this long after the timestamp in the column
    state: IndexState = IndexState.PUBLIC
    included: tuple[int, ...] = ()  # INCLUDE: listed, but not stored in entries
    method: str = "btree"  # as declared after USING
    comment: str = ""
    partition: int | None = None  # id of the partition that it belongs to: partitions/
    is_primary: bool = False  # ... as its primary key
    structure: str = ""  # the name of the IndexMethod that keeps its entries; empty: an ordered or multi-key one
    key_formats: tuple[str, ...] = ()  # of its parts in the entries: query/indexes/formats.py
    collation: str = ""  # over fields of a collection: the ICU locale by which it compares their texts
    is_hidden: bool = False  # writes maintain it and its constraints hold, but no read uses it
    is_prepared_unique: bool = False  # only shown: it is unique by MongoDB's prepareUnique
    options: tuple[tuple[str, str], ...] = ()  # (name, value) after WITH, those that its IndexMethod takes
    storage: StorageParameters = ()

    @property
    def serves_reads(self) -> bool:
        return self.state is IndexState.PUBLIC and not self.is_hidden

    @property
    def is_key(self) -> bool:
        """Whether whole columns of it identify each row of the table."""
        is_whole = all(part.column is not None and not part.path for part in self.columns) and not self.is_multi_key
        return self.is_unique and self.state is IndexState.PUBLIC and self.predicate is None and is_whole

    @property
    def is_ordered(self) -> bool:
        """Whether the entries are the indexed values in their order."""
        return not self.structure

    @property
    def has_expressions(self) -> bool:
        return self.predicate is not None or any(part.expression for part in self.columns)

    @property
    def is_exclusion(self) -> bool:
        return bool(self.columns[0].exclusion)


class Check(PublicStruct, frozen=True):
    name: str
    condition: StoredExpression
    domain: int | None = None  # id of the domain it comes from: query/catalog/types/domains.py
    is_valid: bool = True  # False: NOT VALID, older rows may violate it
    comment: str = ""
    partition: int | None = None


class Action(StrEnum):
    NO_ACTION = "no action"
    RESTRICT = "restrict"
    CASCADE = "cascade"
    SET_NULL = "set null"
    SET_DEFAULT = "set default"


class ForeignKey(PublicStruct, frozen=True):
    """If none of `columns` is NULL, some row of `target` must have the same values in `target_columns`, which are its
    primary key or have a unique index."""

    name: str
    columns: tuple[int, ...]
    target: int
    target_columns: tuple[int, ...]
    on_delete: Action = Action.NO_ACTION
    on_update: Action = Action.NO_ACTION
    is_deferrable: bool = False
    is_deferred: bool = False
    is_valid: bool = True  # False: NOT VALID, older rows may violate it
    comment: str = ""
    partition: int | None = None
    condition: StoredExpression | None = None  # it holds only for these rows, those of the partition
    is_match_full: bool = False  # either all of several `columns` are NULL, or none is
    set_on_delete: tuple[int, ...] = ()  # the columns of ON DELETE SET NULL or SET DEFAULT; empty: all


class Place(PublicStruct, frozen=True):
    """A column, or a field in the documents that the column holds."""

    column: int
    path: tuple[str | int, ...] = ()


class Reference(PublicStruct, frozen=True):
    """A foreign key that is declared but not enforced: query/catalog/references.py."""

    name: str
    places: tuple[Place, ...]
    target: int
    target_places: tuple[Place, ...]


class TriggerStep(PublicStruct, frozen=True):
    """Assigns `value` to the column of the new row. Without a column it is a jump: execution continues at step
    `otherwise`, which always exists, unless the value is true. The columns of the old row have OLD added to their ids;
    OPERATION is the text INSERT or UPDATE."""

    column: int | None
    value: StoredExpression
    otherwise: int = 0


OLD, OPERATION = 1 << 40, 1 << 41


class Trigger(PublicStruct, frozen=True):
    """CREATE TRIGGER. Its function runs for each row or statement (`is_block`). Release 799e944 stored `steps`
    instead for a function that only sets columns of the new row."""

    name: str
    function: int  # id of the function with its body
    on_insert: bool
    on_update: bool
    steps: tuple[TriggerStep, ...]
    condition: StoredExpression | None = None  # WHEN
    when: str = ""  # the text of WHEN
    on_delete: bool = False
    is_after: bool = False
    is_block: bool = False
    for_statement: bool = False  # once for all rows
    columns: tuple[int, ...] = ()  # UPDATE OF
    arguments: tuple[str, ...] = ()  # TG_ARGV
    on_truncate: bool = False
    is_enabled: bool = True
    comment: str = ""
    partition: int | None = None
    role: str = "origin"  # the session_replication_role under which it fires: "origin", "replica", or "always"
    is_instead: bool = False  # INSTEAD OF, on a view
    old_table: str = ""  # the names of REFERENCING
    new_table: str = ""
    is_constraint: bool = False
    is_deferrable: bool = False
    is_deferred: bool = False  # initially
    built_in: str = ""  # the name of its function if `function` is 0

    def is_on(self, event: str) -> bool:
        """Whether the trigger fires on `event`, which is "INSERT", "UPDATE" or "DELETE"."""
        return self.on_insert if event == "INSERT" else self.on_update if event == "UPDATE" else self.on_delete


class Partitioning(PublicStruct, frozen=True):
    """PARTITION BY: how a table, or a partition, is divided (partitions/). `strategy`: "range", "list" or "hash"."""

    strategy: str
    key: tuple[StoredExpression, ...]


class Bound(PublicStruct, frozen=True):
    """FOR VALUES. DEFAULT has none of the fields. In a range, the texts MINVALUE and MAXVALUE stand for themselves."""

    listed: tuple[Expression, ...] = ()
    low: tuple[Expression | str, ...] = ()
    high: tuple[Expression | str, ...] = ()
    modulus: int = 0
    remainder: int = 0


class Partition(PublicStruct, frozen=True):
    """What makes a view a partition. `root`: the table that holds the rows; `parent`: that table, or a partition."""

    root: int
    parent: int
    bound: Bound
    partitioning: Partitioning | None = None
    index_names: tuple[tuple[int, str], ...] = ()  # of its parts of the root's indexes, by their ids; 0: the key
    index_storage: tuple[tuple[int, StorageParameters], ...] = ()  # of those parts that have their own
    index_comments: tuple[tuple[int, str], ...] = ()

    def for_indexes(self, ids: Container[int]) -> Partition:
        """Keeps only what it says of these indexes."""
        return replace(
            self,
            index_names=tuple([pair for pair in self.index_names if pair[0] in ids]),
            index_storage=tuple([pair for pair in self.index_storage if pair[0] in ids]),
            index_comments=tuple([pair for pair in self.index_comments if pair[0] in ids]),
        )


class Cap(PublicStruct, frozen=True):
    """The limits of a capped collection, beyond which an insert removes the oldest documents:
    query/tables/capped.py."""

    log: int  # the id under which the order of its documents is stored
    size: int  # bytes of BSON
    count: int = 0  # documents; 0: any number


class ShardPrefix(PublicStruct, frozen=True):
    """What the keys of a table's rows begin with: the hashed columns or fields that its primary key lacks."""

    places: tuple[Place, ...]
    index: int = 0  # the id of the index that keeps the primary key unique; 0: the table has no primary key
    marks: int = 0  # the id under which rows are marked that other tenants refer to: query/tables/tenants/references.py
    shared: int = 0  # ... and their tenants: query/tables/tenants/shared.py; 0: any tenant may have such rows


class Table(PublicStruct, frozen=True):
    """The definition of a table or collection. `primary_key`: column ids in key order; (ROW_ID,) if the user declared
    none. Columns keep their order of creation; a record holds, in that order, those that are not in the primary key.
    `record_columns` gives the column id of each field of a record, and 0 for the field of a dropped column, which
    readers skip."""

    id: int
    schema: int
    name: str
    columns: tuple[Column, ...]
    primary_key: tuple[int, ...]
    record_columns: tuple[int, ...]
    next_column_id: int
    primary_key_name: str = ""
    is_flexible: bool = False
    validator: str = ""  # JSON Schema text, for flexible tables
    indexes: tuple[Index, ...] = ()
    checks: tuple[Check, ...] = ()
    foreign_keys: tuple[ForeignKey, ...] = ()
    comment: str = ""
    references: tuple[Reference, ...] = ()
    materialized: View | None = None  # the query that REFRESH runs to fill it; its id is the table's
    triggers: tuple[Trigger, ...] = ()
    is_populated: bool = True  # False: a materialized view WITH NO DATA
    grants: tuple[Grant, ...] | None = None
    has_row_security: bool = False
    forces_row_security: bool = False  # its policies apply to its owner, too, unless that is the admin
    policies: tuple[Policy, ...] = ()
    spread_by: tuple[int, ...] = ()  # column ids of PARTITION BY HASH: sharding.py
    partitioning: Partitioning | None = None
    key_formats: tuple[str, ...] = ()  # of `key_places`: query/indexes/formats.py
    # DISABLE TRIGGER ALL: changes of its rows neither check foreign keys nor start their actions
    skips_foreign_keys: bool = False
    # Of the validator, with MongoDB's meanings; empty if it was not stated, which means the first.
    validation_level: str = ""  # "strict", "moderate" or "off"
    validation_action: str = ""  # "error" or "warn"
    cap: Cap | None = None
    owned_by: str = ""
    spread_paths: tuple[tuple[str | int, ...], ...] = ()  # for each of `spread_by`, if one is a field of a collection
    shard_prefix: ShardPrefix | None = None
    storage: StorageParameters = ()
    primary_key_storage: StorageParameters = ()
    stemmer: str = ""  # the version that has made its stems: query/indexes/stems.py
    has_unquoted_texts: bool = False  # query/indexes/quoted_texts.py

    def column(self, name: str) -> Column | None:
        return next((column for column in self.columns if column.name == name), None)

    def column_by_id(self, number: int) -> Column:
        """Ids count from 1, so a column stands at its id until an earlier one is dropped."""
        if 0 < number <= len(self.columns) and (column := self.columns[number - 1]).id == number:
            return column
        return next(column for column in self.columns if column.id == number)

    @property
    def enforced_validator(self) -> str:
        """The validator if new documents must match it."""
        return "" if self.validation_level == "off" or self.validation_action == "warn" else self.validator

    @property
    def own_checks(self) -> tuple[Check, ...]:
        """The checks that do not come from the domains of its columns."""
        return tuple([check for check in self.checks if check.domain is None])

    def index(self, name: str) -> Index | None:
        return next((index for index in self.indexes if index.name == name), None)

    def is_read_from_key(self, column: int) -> bool:
        """Whether a row has the column's value in its key, and not in its record."""
        return column in self.primary_key and column not in self.record_columns

    @property
    def has_hidden_key(self) -> bool:
        return self.primary_key == (ROW_ID,)

    @property
    def key_places(self) -> tuple[Place, ...]:
        """What the key of a row consists of: the shard prefix if there is one, then the primary key or ROW_ID."""
        return (*(self.shard_prefix.places if self.shard_prefix else ()), *map(Place, self.primary_key))

    def is_unique_in(self, places: Iterable[Place]) -> bool:
        """Whether at most one row has any given values there."""
        wanted = set(places)
        if {Place(number) for number in self.primary_key} <= wanted:
            return True
        return any(
            index.is_unique
            and index.state is IndexState.PUBLIC
            and index.predicate is None
            and all(part.column is not None and Place(part.column, part.path) in wanted for part in index.columns)
            for index in self.indexes
        )

    @property
    def key_columns(self) -> tuple[int, ...]:
        """The column of each of `key_places`."""
        return self.primary_key if self.shard_prefix is None else tuple([place.column for place in self.key_places])

    @property
    def key_parts(self) -> tuple[IndexColumn, ...]:
        """The key of a row as the parts of an index, without ROW_ID."""
        return tuple([IndexColumn(place.column, path=place.path) for place in self.key_places if place.column])

    @property
    def declared_key(self) -> Index:
        """The primary key as the index that PostgreSQL would have for it, with the id 0."""
        return Index(
            0,
            self.primary_key_name,
            tuple(map(IndexColumn, self.primary_key)),
            is_unique=True,
            is_constraint=True,
            is_primary=True,
            storage=self.primary_key_storage,
        )

    @property
    def primary_index(self) -> Index | None:
        """The index that leads from the primary key to the row, if rows are not stored by that key alone. Nobody has
        declared it, so it is not among `indexes`."""
        if self.shard_prefix is None or not self.shard_prefix.index:
            return None
        return Index(
            self.shard_prefix.index,
            self.primary_key_name,
            tuple(map(IndexColumn, self.primary_key)),
            is_unique=True,
            is_constraint=True,
            is_primary=True,
            nulls_distinct=False,
            key_formats=self.key_formats[len(self.shard_prefix.places) :],
        )

    @property
    def stored_indexes(self) -> tuple[Index, ...]:
        """All indexes that have entries."""
        return self.indexes if (primary := self.primary_index) is None else (primary, *self.indexes)

    @property
    def large_values_id(self) -> int | None:
        """The id under which its large values are stored (query/_ext/rows/large_values/). A collection has none: a
        document is one value, so each change would write it anew."""
        return None if self.is_flexible else self.id + LARGE_VALUES

    @property
    def stored_ids(self) -> tuple[int, ...]:
        """The ids under which the rows are stored, and all that is derived from them."""
        marks = (self.shard_prefix.marks, self.shard_prefix.shared) if self.shard_prefix else ()
        return (self.id, *[index.id for index in self.stored_indexes], *filter(None, (*marks, self.large_values_id)))

    @property
    def needs_maintenance(self) -> bool:
        """Whether the table has work for the background: an index to build, or rows that expire."""
        return any(index.state is IndexState.WRITE_ONLY or index.ttl_s is not None for index in self.indexes)

    def with_index(self, index: Index) -> Table:
        """A copy in which `index` is new or replaces the index of the same id."""
        others = tuple(other for other in self.indexes if other.id != index.id)
        return replace(self, indexes=(*others, index))


class Relationship(PublicStruct, frozen=True):
    """The values at `places` of a row of `table` equal those at `target_places` of rows of `target`. `is_unique`: at
    most one row of `target` has them."""

    name: str
    table: Table
    places: tuple[Place, ...]
    target: Table
    target_places: tuple[Place, ...]
    is_enforced: bool
    is_unique: bool


class View(IgnoresLastField, PublicStruct, frozen=True):
    id: int
    schema: int
    name: str
    column_names: tuple[str, ...]
    column_types: tuple[Type, ...]
    text: str
    query: Query
    depends_on: tuple[int, ...] = ()  # ids of tables and views
    check_option: str = ""  # "local" or "cascaded": WITH CHECK OPTION
    grants: tuple[Grant, ...] | None = None
    is_invoker: bool = False  # security_invoker: it reads with the rights of its user
    is_barrier: bool = False  # security_barrier, only shown: every view is one
    # The views that it names, with their columns; empty if it reads as the admin.
    reads: tuple[tuple[int, tuple[int, ...]], ...] = ()
    comment: str = ""
    column_comments: tuple[tuple[int, str], ...] = ()  # (position from 1, text)
    partition: Partition | None = None
    triggers: tuple[Trigger, ...] = ()
    owned_by: str = ""
    # (position from 1, DEFAULT). They become part of the statement that changes the view, so no call is inlined.
    defaults: tuple[tuple[int, StoredExpression], ...] = ()
    storage: StorageParameters = ()  # of a partition
    resolved: Resolved | None = None

    def query_to_run(self) -> Query:
        """The query for a statement that uses the view: a quoted time beside a field is the same for every reader."""
        from phantomdb.query.plans.facts import DYNAMIC, facts

        if not facts(self.query.plan).traits & DYNAMIC:
            return self.query
        from phantomdb.query.plans.dynamic_comparisons import in_utc

        return in_utc(self.query)

    def has_trigger_instead(self, event: str) -> bool:
        return any(trigger.is_instead and trigger.is_on(event) for trigger in self.triggers)

    def assignable_columns(self, event: str) -> set[int] | None:
        """The positions, from 0, that an INSERT or UPDATE may set. None: the view does not take the event."""
        from phantomdb.query.catalog.views import is_updatable, shown_rows

        if self.has_trigger_instead(event):
            return set(range(len(self.column_names)))
        return {one - 1 for one in shown_rows(self).positions().values()} if is_updatable(self.query) else None

    @property
    def declared_types(self) -> tuple[Type, ...]:
        """`column_types` without the modifiers that the plan has derived: what clients are shown, and what values
        are converted to."""
        if self.partition is not None:
            return self.column_types
        from phantomdb.query.plans.declared_types import declared_types  # a start does not need it

        columns = self.query.columns
        outputs = zip(columns, self.column_types, declared_types(self.query, columns), strict=True)
        return tuple([declared if column.type == type_ != declared else type_ for column, type_, declared in outputs])


class PipelineView(PublicStruct, frozen=True):
    """A view of the document frontend: the documents of `source` after a pipeline. As in MongoDB the source is a name,
    which need not exist. The view takes its name from the relations of its schema, but SQL cannot read it."""

    id: int
    schema: int
    name: str
    source: str
    pipeline: bytes  # encoded as documents are
    collation: str = ""  # an ICU locale
    comment: str = ""
    owned_by: str = ""


class Sequence(PublicStruct, frozen=True):
    id: int
    schema: int
    name: str
    start: int = 1
    increment: int = 1
    minimum: int = 1
    maximum: int = (1 << 63) - 1
    is_cyclic: bool = False
    cache: int = 1
    owner: tuple[int, int] | None = None  # (table, column) with which the sequence is dropped
    grants: tuple[Grant, ...] | None = None
    declared_bits: int = 0  # of its type, unless its limits tell them
    comment: str = ""
    restart_counter: int = 0  # the id of the counter that its last RESTART has made: see sequences.py
    owned_by: str = ""

    @property
    def bits(self) -> int:
        limit = self.maximum + 1 if self.increment > 0 else -self.minimum
        return self.declared_bits or {1 << 15: 16, 1 << 31: 32}.get(limit, 64)


class Domain(PublicStruct, frozen=True):
    """A named type with conditions for its values, which the conditions refer to as column VALUE_ID."""

    id: int
    schema: int
    name: str
    type: Type
    is_nullable: bool = True
    default: StoredExpression | None = None
    checks: tuple[Check, ...] = ()
    comment: str = ""
    owned_by: str = ""
    base_domain: int | None = None  # the id of the one that it was declared over


VALUE_ID = 1
NOT_NULL_CHECK = ""  # the name of the check by which ALTER DOMAIN ... SET NOT NULL holds for a column


class FunctionParameter(PublicStruct, frozen=True):
    name: str
    type: Type
    default: StoredExpression | None = None
    domain: int | None = None


class Support(PublicStruct, frozen=True):
    """A function of an aggregate: a user's by its id, or a built-in one by its name."""

    function: int = 0
    name: str = ""


class Transition(PublicStruct, frozen=True):
    """How an aggregate folds its rows. The comments name the options of CREATE AGGREGATE."""

    state: Type  # STYPE
    step: Support  # SFUNC
    initial: str | None = None  # INITCOND
    final: Support | None = None  # FINALFUNC
    inverse: Support | None = None  # MINVFUNC
    final_takes_arguments: bool = False  # FINALFUNC_EXTRA: it gets a NULL for each argument
    final_modifies: str = "r"  # FINALFUNC_MODIFY, as in pg_aggregate.aggfinalmodify
    space: int = 0  # SSPACE, only shown
    domain: int | None = None  # of the state


class Aggregate(PublicStruct, frozen=True):
    """CREATE AGGREGATE. `moving`: for windows whose frames lose rows. `combine` is only shown, since the rows of a
    group are never folded in parts."""

    plain: Transition
    moving: Transition | None = None
    combine: Support | None = None

    @property
    def supports(self) -> list[Support]:
        transitions = filter(None, (self.plain, self.moving))
        named = [support for item in transitions for support in (item.step, item.final, item.inverse)]
        return list(filter(None, [*named, self.combine]))


def _as_declared(type_: Type) -> str:
    """Spells a type, but unlike str() tells apart the equal types for each of which a function may exist."""
    if type_.element is not None:
        return f"{_as_declared(type_.element)}[]"
    if type_.name == "varchar" and type_.length is None:
        return "character varying"
    return {JSON_AS_JSONB.name: "json", "name": "name"}.get(type_.name) or str(type_)


class Function(PublicStruct, frozen=True):
    """CREATE FUNCTION, PROCEDURE and AGGREGATE. `text`: the body, in `language`. `parameters`: those that a call
    passes; `columns`: OUT, INOUT and TABLE (...). Release 799e944 stored no language: its body is `block` if there is
    one, and `columns` may be those of a table whose rows it returns."""

    id: int
    schema: int
    name: str
    parameters: tuple[FunctionParameter, ...]
    result: Type
    text: str
    columns: tuple[tuple[str, Type], ...] = ()
    is_set: bool = False  # SETOF, TABLE: returns any number of rows
    is_strict: bool = False  # returns NULL if an argument is NULL
    is_trigger: bool = False  # RETURNS trigger
    block: str = ""  # in PL/pgSQL
    is_procedure: bool = False  # for CALL
    has_outputs: bool = False  # `columns` are variables of the block: OUT, TABLE (...)
    volatility: str = "volatile"  # as declared: an index wants "immutable"
    language: str = ""  # "sql" or "plpgsql"
    modes: str = ""  # of all parameters in order, as in pg_proc.proargmodes
    domains: tuple[int | None, ...] = ()  # of `columns`, or else of the result
    settings: tuple[tuple[str, str], ...] = ()  # SET: (name, value) for the time of a call
    grants: tuple[Grant, ...] | None = None
    is_definer: bool = False  # SECURITY DEFINER: it runs as its owner
    comment: str = ""
    is_generic: bool = False  # each call decides its polymorphic types, and those declared as `record`: signatures.py
    aggregate: Aggregate | None = None
    owned_by: str = ""
    # COST and ROWS, if declared. They are only shown; PostgREST takes ROWS 1 for a relationship to one row.
    cost: float | None = None
    rows: float | None = None
    # The positions of a procedure's OUT parameters, from 0. CALL has an argument for each, so `modes` says INOUT.
    out_positions: tuple[int, ...] = ()
    # EXECUTE was revoked from PUBLIC in so many words, so calls in definitions need it, too: query/access/calls.py
    is_revoked: bool = False
    resolved: Resolved | None = None  # of BEGIN ATOMIC or RETURN; `text` then names all schemas

    @property
    def signature(self) -> str:
        """Identifies the function: several may share a name and differ in the types of their arguments."""
        return f"{self.name}({', '.join([_as_declared(parameter.type) for parameter in self.parameters])})"

    @property
    def inputs(self) -> tuple[FunctionParameter, ...]:
        """The parameters by which PostgreSQL identifies it."""
        return tuple([item for position, item in enumerate(self.parameters) if position not in self.out_positions])

    @property
    def is_variadic(self) -> bool:
        return "v" in self.modes

    def leading_arguments(self, result: Type) -> tuple[Expression, ...]:
        """The arguments of a call in a plan that come before the function's own."""
        return Literal(BIGINT, self.id), Literal(BOOL, self.volatility == "volatile"), Literal(result, None)


class Operator(PublicStruct, frozen=True):
    """CREATE OPERATOR. Its operands are the one or two parameters of its function."""

    id: int
    schema: int
    name: str
    support: Support
    comment: str = ""
    owned_by: str = ""


class SearchConfiguration(PublicStruct, frozen=True):
    """CREATE TEXT SEARCH CONFIGURATION. `mappings`: the number of each kind of token, with its dictionaries."""

    id: int
    schema: int
    name: str
    mappings: tuple[tuple[int, tuple[str, ...]], ...] = ()
    comment: str = ""
    owned_by: str = ""


Securable = Database | Schema | Table | View | Sequence | Function
Grantable = Securable | Usage
SchemaObject = (
    Table
    | View
    | Sequence
    | Function
    | Enumeration
    | Composite
    | UserRange
    | Domain
    | Collation
    | Operator
    | SearchConfiguration
)
Owned = SchemaObject | PipelineView | Database | Schema | Extension
CatalogObject = Owned | RoleDefinition


class TableStatistics(PublicStruct, frozen=True):
    """Collected by ANALYZE; None stands for what is unknown."""

    table: int
    row_count: int
    bytes: int
    columns: dict[int, ColumnStatistics] = field(default_factory=dict)


class ColumnStatistics(PublicStruct, frozen=True):
    null_fraction: float
    distinct_count: float
    most_common: tuple[tuple[object, float], ...] = ()  # (value, fraction of all rows)
    histogram: tuple[object, ...] = ()  # bounds of slices of equal size
    average_bytes: float = 8.0
