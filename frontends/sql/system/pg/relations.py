"""pg_catalog: relations, and their columns, indexes, constraints and partitions. Columns as in PostgreSQL 15."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache, lru_cache, partial
from itertools import repeat

from phantomdb.frontends.sql.system import all_tables, definitions, oids
from phantomdb.frontends.sql.system.expressions import expression_text
from phantomdb.frontends.sql.system.members import IndexEntry, has_default
from phantomdb.frontends.sql.system.objects import Directory
from phantomdb.frontends.sql.system.origins import node_tree
from phantomdb.frontends.sql.system.ownership import acl_of, owned
from phantomdb.frontends.sql.system.pg.dependencies import is_for_pg_dump
from phantomdb.frontends.sql.system.pg.operators import class_oid, part_type
from phantomdb.frontends.sql.system.pg.types import alignment_of, collation_of, collation_of_type, storage_of
from phantomdb.frontends.sql.system.storage_parameters import shown_storage
from phantomdb.frontends.sql.system.table import CommonRows, Row, VirtualContext, own, referring, table
from phantomdb.frontends.sql.system.types import ANY_OID, TypeRow, type_modifier, type_row
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.names import index_columns
from phantomdb.query.catalog.objects import (
    TEMPORARY_SCHEMA,
    Action,
    Bound,
    Check,
    Column,
    Domain,
    ForeignKey,
    Index,
    IndexColumn,
    IndexState,
    Sequence,
    Table,
    View,
)
from phantomdb.query.catalog.partitions import tree
from phantomdb.query.catalog.sharding import shard_names
from phantomdb.query.catalog.types.domain_values import is_of_elements
from phantomdb.query.context import current
from phantomdb.query.plans import plan
from phantomdb.query.types import user_oids
from phantomdb.query.types.user_oids import TYPE, oid
from phantomdb.query.values import BIGINT, BOOL, TEXT, Composite, Type

_ACTIONS = {
    Action.NO_ACTION: "a",
    Action.RESTRICT: "r",
    Action.CASCADE: "c",
    Action.SET_NULL: "n",
    Action.SET_DEFAULT: "d",
}
_DESCENDING, _NULLS_FIRST = 1, 2  # bits of indoption
_OF_SEQUENCES = (("last_value", BIGINT), ("log_cnt", BIGINT), ("is_called", BOOL))
INTEGER_OIDS = {16: 21, 32: 23, 64: 20}  # by bits
_RECORD_OID = 2249


@cache
def _system_classes() -> CommonRows:
    """The system tables themselves, in which tools look up what the server has, and the oids for pg_depend."""
    return CommonRows(
        {
            "oid": item.oid,
            "relname": name.partition(".")[2],
            "relnamespace": oids.SYSTEM_SCHEMAS[name.partition(".")[0]],
            "reltype": _RECORD_OID,  # tools look up the row type of every table
            "relkind": "r" if item.is_catalog else "v",
            "relam": oids.HEAP if item.is_catalog else 0,
            "relnatts": len(item.columns),
        }
        for name, item in all_tables().items()
    )


@cache
def _system_attributes() -> CommonRows:
    return CommonRows(row for item in all_tables().values() for row in _fields(item.oid, iter(item.columns)))


@table(
    "pg_catalog.pg_class",
    """oid oid, relname name, relnamespace oid, reltype oid=0, reloftype oid=0, relowner
    oid=10, relam oid=0, relfilenode oid=0, reltablespace oid=0, relpages int=0, reltuples real=-1, relallvisible
    int=0, reltoastrelid oid=0, relhasindex bool=f, relisshared bool=f, relpersistence char=p, relkind char, relnatts
    smallint=0, relchecks smallint=0, relhasrules bool=f, relhastriggers bool=f, relhassubclass bool=f, relrowsecurity
    bool=f, relforcerowsecurity bool=f, relispopulated bool=t, relreplident char=n, relispartition bool=f, relrewrite
    oid=0, relfrozenxid bigint=0, relminmxid bigint=0, relacl text[], reloptions text[], relpartbound text""",
    keys=own("oid relname reltype"),
    common=lambda _directory: _system_classes(),
    is_kept=True,
)
def _classes(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.objects:
        if not isinstance(item, Table | View | Sequence | Composite):
            continue
        shared = {
            "relnamespace": oid(schema.id),
            "relpersistence": "t" if schema.name == TEMPORARY_SCHEMA else "p",
            **owned(context.catalog, item, "rel"),
        }
        row = {"oid": oid(item.id), "relname": item.name, "reltype": oid(item.id, TYPE), **shared}
        if isinstance(item, View):
            options = (
                ["security_barrier=true"] * item.is_barrier
                + ["security_invoker=true"] * item.is_invoker
                + [f"check_option={item.check_option}"] * bool(item.check_option)
            )
            yield row | {
                "relkind": "v",
                "relnatts": len(item.column_names),
                "relhasrules": True,
                "relhastriggers": bool(item.triggers),
                "reloptions": options or None,
            }
        elif isinstance(item, Sequence):
            yield row | {"relkind": "S", "relnatts": len(_OF_SEQUENCES), "reltype": 0, "relfilenode": oid(item.id)}
        elif isinstance(item, Composite):
            yield row | {"relkind": "c", "relnatts": len(item.names)}
        else:
            yield row | _table(context, item)
            for entry in context.directory.indexes_of(item):
                yield shared | _index(entry)


def has_triggers(context: VirtualContext, item: Table) -> bool:
    """Foreign keys count, since they are triggers in PostgreSQL."""
    partition = context.directory.partition(item)
    return bool(
        item.triggers or item.foreign_keys or context.catalog.referencing(partition.root if partition else item.id)
    )


def _table(context: VirtualContext, item: Table) -> dict[str, object]:
    partition, is_divided = context.directory.partition(item), item.partitioning is not None
    return {
        "relkind": "p" if is_divided else "r" if item.materialized is None else "m",
        "relnatts": (lambda: len(_columns(context, item))) if item.is_flexible else item.next_column_id - 1,
        "relam": 0 if is_divided else oids.HEAP,
        "relfilenode": 0 if is_divided else oid(item.id),
        "relchecks": len(item.own_checks),
        "relreplident": "d",
        "relhasindex": bool(item.indexes) or not item.has_hidden_key,
        "relispopulated": item.is_populated,
        "relhastriggers": partial(has_triggers, context, item),
        "relhasrules": item.materialized is not None,
        "relhassubclass": is_divided and (lambda: bool(tree.children(context.catalog, item.id))),
        "relispartition": partition is not None,
        "relrowsecurity": item.has_row_security,
        "relforcerowsecurity": item.forces_row_security,
        "relpartbound": partition and partial(definitions.partition_bound, partition.bound),
        "reloptions": partial(_options, item) if item.spread_by else _options(item),
    }


def _options(item: Table) -> list[str] | None:
    """The storage parameters, and for psql the shard key. Other tools would copy that into their CREATE TABLE."""
    options = list(map("=".join, shown_storage(item)))
    configuration = current().configuration if item.spread_by else None
    if configuration is not None and configuration.show("application_name") == "psql" and not is_for_pg_dump():
        options.append(f"shard_key=({', '.join(shard_names(item))})")
    return options or None


def _index(entry: IndexEntry) -> dict[str, object]:
    index = entry.index
    return {
        "oid": entry.oid,
        "relname": index.name,
        "relkind": "i" if entry.table.partitioning is None else "I",
        "relfilenode": entry.oid,
        "relam": oids.method_oid(index.method),
        "relispartition": bool(entry.parent),
        "relnatts": len(index.columns) + len(index.included),
        "relacl": None,
        "reloptions": [f"{name}={value}" for name, value in index.options + shown_storage(index)] or None,
    }


# -------------------------------------------------------------------- columns


def _columns(context: VirtualContext, item: Table) -> list[Column | None]:
    """By their numbers; None: dropped."""
    if item.is_flexible:
        return list(context.columns(item))
    by_id = {column.id: column for column in item.columns}
    return [by_id.get(number) for number in range(1, item.next_column_id)]


@table(
    "pg_catalog.pg_attribute",
    """attrelid oid, attname name, atttypid oid=0, attstattarget int=-1, attlen
    smallint=-1, attnum smallint, attndims int=0, attcacheoff int=-1, atttypmod int=-1, attbyval bool=f, attalign
    char=i, attstorage char=p, attcompression char=, attnotnull bool=f, atthasdef bool=f, atthasmissing bool=f,
    attidentity char=, attgenerated char=, attisdropped bool=f, attislocal bool=t, attinhcount int=0, attcollation
    oid=0, attacl text[], attoptions text[], attfdwoptions text[], attmissingval text""",
    keys=own("attrelid"),
    common=lambda _directory: _system_attributes(),
    is_kept=True,
)
def _attributes(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.objects:
        if isinstance(item, Table):
            inherited = {"attislocal": False, "attinhcount": 1} if context.directory.partition(item) else {}
            for number, column in enumerate(_columns(context, item), 1):
                yield {
                    "attrelid": oid(item.id),
                    "attnum": number,
                    **inherited,
                    **_column(context, number, column),
                    "attacl": _column_acl(context.catalog, item, number),
                }
            for entry in context.directory.indexes_of(item):
                yield from _fields(entry.oid, _index_fields(context.catalog, item, entry.index))
        elif isinstance(item, View):
            columns = zip(item.column_names, item.declared_types, strict=True)
            for number, row in enumerate(_fields(oid(item.id), columns)):
                row["atthasdef"] = number + 1 in dict(item.defaults)
                yield row | {"attacl": _column_acl(context.catalog, item, number + 1)}
        elif isinstance(item, Composite):
            yield from _fields_of_type(context.catalog, item)
        elif isinstance(item, Sequence):
            yield from (row | {"attnotnull": True} for row in _fields(oid(item.id), iter(_OF_SEQUENCES)))


def _column_acl(catalog: Catalog, item: Table | View, number: int) -> Callable[[], list[str] | None] | None:
    """A function only where there are grants, so that the rows of most relations are kept whole."""
    return None if catalog.relation(item.id).grants is None else partial(acl_of, catalog, item, number)


def has_attribute(directory: Directory, number: int, name: str) -> bool:
    """Whether a relation of any kind has a column of that name. A collection may have any."""
    catalog = directory.catalog
    if (table := directory.table(user_oids.id_of(number))) is not None:
        return table.is_flexible or table.column(name) is not None
    if (entry := directory.index(number)) is not None:
        return name in dict(_index_fields(catalog, entry.table, entry.index))
    own = user_oids.id_of(number) if directory.member(user_oids.id_of(number)) else 0
    match catalog.composite(own) or catalog.get(own):
        case View(column_names=names) | Composite(names=names):
            return name in names
        case Sequence():
            return name in dict(_OF_SEQUENCES)
    return any(item.oid == number and name in dict(item.columns) for item in all_tables().values())


def _fields_of_type(catalog: Catalog, item: Composite) -> Iterator[dict[str, object]]:
    rows = _fields(oid(item.id), zip(item.names, item.types, strict=True))
    for row, type_, domain in zip(rows, item.types, item.domains or repeat(None), strict=False):
        if domain is not None:
            part = user_oids.ARRAY if is_of_elements(catalog.domain(domain), type_) else TYPE
            row |= {"atttypid": oid(domain, part), "atttypmod": -1}
        yield row


def _fields(relation: int, fields: Iterator[tuple[str, Type]]) -> Iterator[dict[str, object]]:
    for number, (name, type_) in enumerate(fields, 1):
        yield {"attrelid": relation, "attnum": number, "attname": name, **_typed(type_)}


def _typed(type_: Type) -> dict[str, object]:
    typed = _of_type_row(type_row(type_), type_modifier(type_))
    return typed | {"attcollation": collation_of_type(type_)} if type_.innermost.collation else typed


@lru_cache(maxsize=256)
def _of_type_row(row: TypeRow, modifier: int) -> dict[str, object]:
    if row.oid == ANY_OID:  # no column of PostgreSQL has it; clients get texts
        row = type_row(TEXT)
    return {
        "atttypid": row.oid,
        "attlen": row.length,
        "atttypmod": modifier,
        "attndims": int(bool(row.element)),
        "attbyval": row.length in (1, 2, 4, 8),
        "attstorage": storage_of(row),
        "attalign": alignment_of(row),
        "attcollation": collation_of(row),
    }


def _column(context: VirtualContext, number: int, column: Column | None) -> dict[str, object]:
    if column is None:
        return {"attname": f"........pg.dropped.{number}........", "attisdropped": True, "attstattarget": 0}
    row = {
        "attname": column.name,
        **_typed(column.type),
        "attnotnull": not column.is_nullable,
        "atthasdef": has_default(context.catalog, column),
        "attidentity": column.identity[:1].replace("b", "d"),
        "attgenerated": "s" if column.generated else "",
    }
    if column.collation and row["attcollation"]:
        row["attcollation"] = oids.COLLATIONS[column.collation]
    if column.element_domain is not None:
        row |= {"atttypid": oid(column.element_domain, user_oids.ARRAY), "atttypmod": -1}
    if column.domain is not None:
        row |= {
            "atttypid": oid(column.domain, TYPE),
            "atttypmod": -1,
            "attnotnull": not column.is_nullable and context.catalog.domain(column.domain).is_nullable,
        }
    return row


def _index_fields(catalog: Catalog, of: Table, index: Index) -> Iterator[tuple[str, Type]]:
    parts = (*index.columns, *map(IndexColumn, index.included))
    for part, name in zip(parts, index_columns(of, parts, catalog), strict=True):
        yield str(part.path[-1]) if part.path else name, part_type(of, part)


@table("pg_catalog.pg_attrdef", "oid oid, adrelid oid, adnum smallint, adbin text", keys=own("adrelid oid"))
def _defaults(context: VirtualContext) -> Iterator[Row]:
    for number, item, column in context.selected.defaults:
        yield {
            "oid": number,
            "adrelid": oid(item.id),
            "adnum": column.id,
            "adbin": partial(definitions.default_text, context.catalog, item, column),
        }


# -------------------------------------------------------------------- indexes and constraints


@table(
    "pg_catalog.pg_index",
    """indexrelid oid, indrelid oid, indnatts smallint, indnkeyatts smallint, indisunique
    bool, indnullsnotdistinct bool, indisprimary bool, indisexclusion bool, indimmediate bool, indisclustered bool=f,
    indisvalid bool, indcheckxmin bool=f, indisready bool=t, indislive bool=t, indisreplident bool=f, indkey
    int2vector, indcollation oidvector, indclass oidvector, indoption int2vector, indexprs text, indpred text""",
    keys=own("indexrelid indrelid"),
    is_kept=True,
)
def _indexes(context: VirtualContext) -> Iterator[Row]:
    return (_index_row(context, entry) for entry in context.selected.indexes)


def _index_row(context: VirtualContext, entry: IndexEntry) -> Row:
    of, index, parts = entry.table, entry.index, entry.index.columns
    keys, predicate = [0 if part.path else part.column or 0 for part in parts], definitions.predicate_of(index)
    return {
        "indexrelid": entry.oid,
        "indrelid": oid(of.id),
        "indnatts": len(parts) + len(index.included),
        "indnkeyatts": len(parts),
        "indisunique": index.is_unique,
        "indisprimary": index.is_primary,
        "indisexclusion": index.is_exclusion,
        "indnullsnotdistinct": not index.nulls_distinct,
        "indimmediate": not index.is_deferrable,
        "indisvalid": index.state is IndexState.PUBLIC,
        "indkey": [*keys, *index.included],
        "indoption": [_DESCENDING * part.is_descending + _NULLS_FIRST * part.nulls_first for part in parts],
        "indcollation": lambda: [collation_of_type(part_type(of, part)) for part in parts],
        "indclass": lambda: [class_oid(index.method, part_type(of, part), part.operator_class or "") for part in parts],
        "indexprs": lambda: (
            ", ".join(
                expression_text(context.catalog, of, part.expression)
                if part.expression
                else definitions.index_part(context.catalog, of, part)
                for part, key in zip(parts, keys, strict=True)
                if not key
            )
            or None
        ),
        "indpred": predicate and partial(expression_text, context.catalog, of, predicate),
    }


@table(
    "pg_catalog.pg_constraint",
    """oid oid, conname name, connamespace oid, contype char, condeferrable bool,
    condeferred bool, convalidated bool=t, conrelid oid=0, contypid oid=0, conindid oid, conparentid oid=0, confrelid
    oid=0, confupdtype char, confdeltype char, confmatchtype char, conislocal bool, coninhcount int, connoinherit bool,
    conkey smallint[], confkey smallint[], conpfeqop oid[], conppeqop oid[], conffeqop oid[], confdelsetcols
    smallint[], conexclop oid[], conbin text""",
    keys=own("oid conrelid conname contypid") | referring("confrelid conindid"),
    is_kept=True,
)
def _constraints(context: VirtualContext) -> Iterator[Row]:
    for constraint in context.selected.constraints:
        owner, item = constraint.owner, constraint.definition
        row: dict[str, object] = {
            "oid": constraint.oid,
            "conname": item.name,
            "connamespace": oid(owner.schema),
            "contype": constraint.kind,
            "condeferrable": constraint.timing[0],
            "condeferred": constraint.timing[1],
            "conindid": constraint.index,
            "conkey": list(constraint.columns) or None,
            "conislocal": not constraint.parent,
            "coninhcount": int(bool(constraint.parent)),
            "confupdtype": " ",
            "confdeltype": " ",
            "confmatchtype": " ",
            "connoinherit": not isinstance(item, Check) and not constraint.parent,
        }
        row |= {"contypid": oid(owner.id, TYPE)} if isinstance(owner, Domain) else {"conrelid": oid(owner.id)}
        if isinstance(item, Check):
            row |= {
                "conbin": partial(expression_text, context.catalog, owner, item.condition),
                "convalidated": item.is_valid,
            }
        else:
            row["conparentid"] = constraint.parent
        if isinstance(item, ForeignKey):
            row |= {
                "confrelid": oid(item.target),
                "confkey": list(item.target_columns),
                "confmatchtype": "f" if item.is_match_full else "s",
                "confdelsetcols": list(item.set_on_delete) or None,
                "confupdtype": _ACTIONS[item.on_update],
                "confdeltype": _ACTIONS[item.on_delete],
                "convalidated": item.is_valid,
            }
        yield row


# -------------------------------------------------------------------- sequences, views, partitions


@table(
    "pg_catalog.pg_sequence",
    """seqrelid oid, seqtypid oid, seqstart bigint, seqincrement bigint, seqmax bigint,
    seqmin bigint, seqcache bigint, seqcycle bool""",
    keys=own("seqrelid"),
)
def _sequences(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.all(Sequence):
        yield {
            "seqrelid": oid(item.id),
            "seqtypid": INTEGER_OIDS[item.bits],
            "seqstart": item.start,
            "seqincrement": item.increment,
            "seqmax": item.maximum,
            "seqmin": item.minimum,
            "seqcache": item.cache,
            "seqcycle": item.is_cyclic,
        }


def views(context: VirtualContext) -> Iterator[View]:
    """With the queries of materialized ones."""
    found = (item.materialized if isinstance(item, Table) else item for _, item in context.selected.objects)
    return (item for item in found if isinstance(item, View))


@table(
    "pg_catalog.pg_rewrite",
    """oid oid, rulename name=_RETURN, ev_class oid, ev_type char=1, ev_enabled char=O,
    is_instead bool=t, ev_qual text=<>, ev_action text""",
    keys=own("oid ev_class"),
)
def _rules(context: VirtualContext) -> Iterator[Row]:
    """The query of a view is a rule in PostgreSQL. Here the rule has the oid of its view."""
    for view in views(context):
        yield {"oid": oid(view.id), "ev_class": oid(view.id), "ev_action": partial(node_tree, view)}


@table(
    "pg_catalog.pg_inherits",
    "inhrelid oid, inhparent oid, inhseqno int=1, inhdetachpending bool=f",
    keys=own("inhrelid") | referring("inhparent"),
)
def _inheritance(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.all(Table):
        if (partition := context.directory.partition(item)) is not None:
            yield {"inhrelid": oid(item.id), "inhparent": oid(partition.parent)}
            yield from (
                {"inhrelid": entry.oid, "inhparent": entry.parent}
                for entry in context.directory.indexes_of(item)
                if entry.parent
            )


@table(
    "pg_catalog.pg_partitioned_table",
    """partrelid oid, partstrat char, partnatts smallint, partdefid oid,
    partattrs int2vector, partclass oidvector, partcollation oidvector, partexprs text""",
    keys=own("partrelid"),
)
def _partitioned_tables(context: VirtualContext) -> Iterator[Row]:
    for _, item in context.selected.all(Table):
        if item.partitioning is None:
            continue
        key, method = item.partitioning.key, "hash" if item.partitioning.strategy == "hash" else "btree"
        yield {
            "partrelid": oid(item.id),
            "partstrat": item.partitioning.strategy[0],
            "partnatts": len(key),
            "partdefid": next(
                (
                    oid(view.id)
                    for view, partition in tree.children(context.catalog, item.id)
                    if partition.bound == Bound()
                ),
                0,
            ),
            "partattrs": [part.bound.id if isinstance(part.bound, plan.Column) else 0 for part in key],
            "partclass": [class_oid(method, part.bound.type) for part in key],
            "partcollation": [collation_of_type(part.bound.type) for part in key],
            "partexprs": ", ".join(
                expression_text(context.catalog, item, part) for part in key if not isinstance(part.bound, plan.Column)
            )
            or None,
        }
