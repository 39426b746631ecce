"""pg_catalog: the views that show definitions as text, settings, and activity."""

from __future__ import annotations

import datetime
from collections.abc import Iterable, Iterator
from functools import partial

from phantomdb.frontends.sql.system import definitions
from phantomdb.frontends.sql.system.ownership import current_rights, owner_name
from phantomdb.frontends.sql.system.pg.relations import has_triggers
from phantomdb.frontends.sql.system.table import Row, VirtualContext, own, table
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.catalog.objects import Sequence, Table, View
from phantomdb.query.context import caller as context_caller
from phantomdb.query.context import current
from phantomdb.query.support import time_zones
from phantomdb.query.values import Interval, Kind, Type


@table(
    "pg_catalog.pg_tables",
    """schemaname name, tablename name, tableowner name, tablespace name, hasindexes bool,
    hasrules bool=f, hastriggers bool, rowsecurity bool""",
    keys=own("tablename"),
)
def _tables(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.all(Table):
        if item.materialized is None:
            yield {
                "schemaname": schema.name,
                "tablename": item.name,
                "tableowner": owner_name(context, item),
                "hasindexes": bool(item.indexes) or not item.has_hidden_key,
                "rowsecurity": item.has_row_security,
                "hastriggers": partial(has_triggers, context, item),
            }


@table(
    "pg_catalog.pg_matviews",
    """schemaname name, matviewname name, matviewowner name, tablespace name, hasindexes
    bool, ispopulated bool, definition text""",
    keys=own("matviewname"),
)
def _materialized(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.all(Table):
        if item.materialized is not None:
            yield {
                "schemaname": schema.name,
                "matviewname": item.name,
                "matviewowner": owner_name(context, item),
                "hasindexes": bool(item.indexes),
                "ispopulated": item.is_populated,
                "definition": partial(definitions.view_definition, context.catalog, item.materialized),
            }


@table("pg_catalog.pg_views", "schemaname name, viewname name, viewowner name, definition text", keys=own("viewname"))
def _views(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.all(View):
        yield {
            "schemaname": schema.name,
            "viewname": item.name,
            "viewowner": owner_name(context, item),
            "definition": partial(definitions.view_definition, context.catalog, item),
        }


@table(
    "pg_catalog.pg_indexes",
    "schemaname name, tablename name, indexname name, tablespace name, indexdef text",
    keys=own("tablename indexname"),
)
def _indexes(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.all(Table):
        for entry in context.directory.indexes_of(item):
            yield {
                "schemaname": schema.name,
                "tablename": item.name,
                "indexname": entry.index.name,
                "indexdef": partial(definitions.index_definition, context.catalog, item, entry.index),
            }


def last_value(catalog: Catalog, sequence: Sequence) -> int | None:
    if current_rights(catalog).hides_statistics_of(sequence):
        return None
    value, _, is_called = current().sequences.state(sequence.id, "usage")
    return value if is_called else None


@table(
    "pg_catalog.pg_sequences",
    """schemaname name, sequencename name, sequenceowner name, data_type regtype,
    start_value bigint, min_value bigint, max_value bigint, increment_by bigint, cycle bool, cache_size bigint,
    last_value bigint""",
    keys=own("sequencename"),
)
def _sequences(context: VirtualContext) -> Iterator[Row]:
    for schema, item in context.selected.all(Sequence):
        yield {
            "schemaname": schema.name,
            "sequencename": item.name,
            "sequenceowner": owner_name(context, item),
            "data_type": str(Type(Kind.INT, item.bits)),
            "start_value": item.start,
            "min_value": item.minimum,
            "max_value": item.maximum,
            "increment_by": item.increment,
            "cycle": item.is_cyclic,
            "cache_size": item.cache,
            "last_value": partial(last_value, context.catalog, item),
        }


def _of_session(name: str, _context: VirtualContext) -> Iterable[Row]:
    configuration = current().configuration
    return () if configuration is None else configuration.listed(name)


table(
    "pg_catalog.pg_cursors",
    """name text, statement text, is_holdable bool, is_binary bool, is_scrollable bool,
    creation_time timestamptz""",
)(partial(_of_session, "pg_cursors"))
table(
    "pg_catalog.pg_prepared_statements",
    """name text, statement text, prepare_time timestamptz, parameter_types
    regtype[], from_sql bool, generic_plans bigint, custom_plans bigint""",
)(partial(_of_session, "pg_prepared_statements"))


@table("pg_catalog.pg_consumers", "name text, owner name, position bigint, lag_s double")
def _consumers(_context: VirtualContext) -> Iterable[Row]:
    from phantomdb.query.consumers.positions import listed

    caller = context_caller()
    return () if caller is None else listed(*caller)


def _of_activity(name: str, context: VirtualContext) -> Iterable[Row]:
    """`name`: of a method of Viewer, whose module few readers of the catalog need."""
    from phantomdb.frontends.sql.system.activity import Viewer, rows_of

    return rows_of(getattr(Viewer, name), context.catalog)


table(
    "pg_catalog.pg_stat_activity",
    """datid oid, datname name, pid int, leader_pid int, usesysid oid, usename name,
    application_name text, client_addr text, client_hostname text, client_port int, backend_start timestamptz,
    xact_start timestamptz, query_start timestamptz, state_change timestamptz, wait_event_type text, wait_event text,
    state text, backend_xid bigint, backend_xmin bigint, query_id bigint, query text, backend_type text=client backend,
    role name, protocol text, language text, node bigint""",
)(partial(_of_activity, "activity"))
table(
    "pg_catalog.pg_stat_ssl",
    "pid int, ssl bool, version text, cipher text, bits int, client_dn text, client_serial bigint, issuer_dn text",
)(partial(_of_activity, "encryption"))
table("pg_catalog.pg_stat_gssapi", "pid int, gss_authenticated bool=f, principal text, encrypted bool=f")(
    lambda context: ({"pid": row["pid"]} for row in _of_activity("encryption", context))
)
table(
    "pg_catalog.pg_locks",
    """locktype text, database oid, relation oid, page int, tuple int, virtualxid text,
    transactionid bigint, classid oid, objid oid, objsubid smallint, virtualtransaction text, pid int, mode text,
    granted bool, fastpath bool=f, waitstart timestamptz""",
)(partial(_of_activity, "locks"))
table(
    "pg_catalog.pg_stat_statements",
    """userid oid, dbid oid, toplevel bool, queryid bigint, query text, calls
    bigint, total_exec_time double, min_exec_time double, max_exec_time double, mean_exec_time double, stddev_exec_time
    double, rows bigint, errors bigint, usename name, language text, node bigint, plans bigint, total_plan_time
    double, min_plan_time double, max_plan_time double, mean_plan_time double, stddev_plan_time double,
    shared_blks_hit bigint, shared_blks_read bigint, shared_blks_dirtied bigint, shared_blks_written bigint,
    local_blks_hit bigint, local_blks_read bigint, local_blks_dirtied bigint, local_blks_written bigint, temp_blks_read
    bigint, temp_blks_written bigint, blk_read_time double, blk_write_time double, temp_blk_read_time double,
    temp_blk_write_time double, wal_records bigint, wal_fpi bigint, wal_bytes bigint""",
)(partial(_of_activity, "statements"))
table(
    "pg_catalog.pg_stat_sharded_statements",
    """userid oid, dbid oid, queryid bigint, query text, usename name, language text, node bigint, calls bigint,
    cross_group_calls bigint, max_groups int, trips bigint, bytes bigint""",
)(partial(_of_activity, "sharded_statements"))
table(
    "pg_catalog.pg_stat_memory",
    "holder text, pid int, bytes bigint, limit_bytes bigint, temporary_bytes bigint",
)(partial(_of_activity, "memory"))
table(
    "pg_catalog.pg_settings",
    """name text, setting text, unit text, category text=Session, short_desc text=,
    extra_desc text, context text=user, vartype text=string, source text=session, min_val text, max_val text, enumvals
    text[], boot_val text, reset_val text, sourcefile text, sourceline int, pending_restart bool=f""",
)(partial(_of_session, "pg_settings"))


@table("pg_catalog.pg_timezone_names", "name text, abbrev text, utc_offset interval, is_dst bool")
def _time_zones(_context: VirtualContext) -> Iterator[Row]:
    now = datetime.datetime.now(datetime.UTC)
    for name in time_zones.names():
        local = now.astimezone(time_zones.zone_named(name))
        yield {
            "name": name,
            "abbrev": local.tzname(),
            "utc_offset": _interval(local.utcoffset()),
            "is_dst": bool(local.dst()),
        }


@table("pg_catalog.pg_timezone_abbrevs", "abbrev text, utc_offset interval, is_dst bool")
def _time_zone_abbreviations(_context: VirtualContext) -> Iterator[Row]:
    for name, (ahead, is_summer) in time_zones.abbreviations().items():
        yield {"abbrev": name, "utc_offset": _interval(ahead), "is_dst": is_summer}


def _interval(ahead: datetime.timedelta | None) -> Interval:
    return Interval(0, 0, (ahead or datetime.timedelta()) // datetime.timedelta(microseconds=1))
