"""pg_catalog: tables that are always empty, since nobody can create such objects here. Clients join them."""

from __future__ import annotations

from phantomdb.frontends.sql.system.table import empty

for _name, _definition in {
    "pg_amop": """oid oid, amopfamily oid, amoplefttype oid, amoprighttype oid, amopstrategy smallint, amoppurpose char,
        amopopr oid, amopmethod oid, amopsortfamily oid""",
    "pg_amproc": """oid oid, amprocfamily oid, amproclefttype oid, amprocrighttype oid, amprocnum smallint, amproc
        regproc""",
    "pg_conversion": """oid oid, conname name, connamespace oid, conowner oid, conforencoding int, contoencoding int,
        conproc regproc, condefault bool""",
    "pg_event_trigger": """oid oid, evtname name, evtevent name, evtowner oid, evtfoid oid, evtenabled char, evttags
        text[]""",
    "pg_foreign_data_wrapper": """oid oid, fdwname name, fdwowner oid, fdwhandler oid, fdwvalidator oid, fdwacl text[],
        fdwoptions text[]""",
    "pg_foreign_server": """oid oid, srvname name, srvowner oid, srvfdw oid, srvtype text, srvversion text, srvacl
        text[], srvoptions text[]""",
    "pg_foreign_table": "ftrelid oid, ftserver oid, ftoptions text[]",
    "pg_init_privs": "objoid oid, classoid oid, objsubid int, privtype char, initprivs text[]",
    "pg_largeobject": "loid oid, pageno int, data bytea",
    "pg_largeobject_metadata": "oid oid, lomowner oid, lomacl text[]",
    "pg_parameter_acl": "oid oid, parname text, paracl text[]",
    "pg_prepared_xacts": "transaction bigint, gid text, prepared timestamptz, owner name, database name",
    "pg_publication": """oid oid, pubname name, pubowner oid, puballtables bool, pubinsert bool, pubupdate bool,
        pubdelete bool, pubtruncate bool, pubviaroot bool""",
    "pg_publication_namespace": "oid oid, pnpubid oid, pnnspid oid",
    "pg_publication_rel": "oid oid, prpubid oid, prrelid oid, prqual text, prattrs int2vector",
    "pg_publication_tables": "pubname name, schemaname name, tablename name, attnames name[], rowfilter text",
    "pg_replication_slots": """slot_name name, plugin name, slot_type text, datoid oid, database name, temporary bool,
        active bool, active_pid int, xmin bigint, catalog_xmin bigint, restart_lsn pg_lsn, confirmed_flush_lsn pg_lsn,
        wal_status text, safe_wal_size bigint, two_phase bool""",
    "pg_rules": "schemaname name, tablename name, rulename name, definition text",
    "pg_seclabel": "objoid oid, classoid oid, objsubid int, provider text, label text",
    "pg_seclabels": """objoid oid, classoid oid, objsubid int, objtype text, objnamespace oid, objname text, provider
        text, label text""",
    "pg_shseclabel": "objoid oid, classoid oid, provider text, label text",
    "pg_statistic_ext": """oid oid, stxrelid oid, stxname name, stxnamespace oid, stxowner oid, stxstattarget int,
        stxkeys int2vector, stxkind char[], stxexprs text""",
    "pg_subscription": """oid oid, subdbid oid, subskiplsn pg_lsn, subname name, subowner oid, subenabled bool,
        subbinary bool, substream bool, subtwophasestate char, subdisableonerr bool, subconninfo text, subslotname name,
        subsynccommit text, subpublications text[]""",
    "pg_subscription_rel": "srsubid oid, srrelid oid, srsubstate char, srsublsn pg_lsn",
    "pg_transform": "oid oid, trftype oid, trflang oid, trffromsql regproc, trftosql regproc",
    "pg_user_mapping": "oid oid, umuser oid, umserver oid, umoptions text[]",
    "pg_user_mappings": "umid oid, srvid oid, srvname name, umuser oid, usename name, umoptions text[]",
    "pg_file_settings": """sourcefile text, sourceline int, seqno int, name text, setting text, applied bool, error
        text""",
    "pg_hba_file_rules": """line_number int, type text, database text[], user_name text[], address text, netmask text,
        auth_method text, options text[], error text""",
    "pg_ident_file_mappings": """line_number int, map_name text, sys_name text, pg_username text, error text""",
    "pg_replication_origin": """roident oid, roname text""",
    "pg_replication_origin_status": """local_id oid, external_id text, remote_lsn pg_lsn, local_lsn pg_lsn""",
    "pg_stats_ext": """schemaname name, tablename name, statistics_schemaname name, statistics_name name,
        statistics_owner name, attnames name[], exprs text[], kinds char[], inherited bool, n_distinct text,
        dependencies text, most_common_vals text[], most_common_val_nulls text[], most_common_freqs real[],
        most_common_base_freqs real[]""",
    "pg_stats_ext_exprs": """schemaname name, tablename name, statistics_schemaname name, statistics_name name,
        statistics_owner name, expr text, inherited bool, null_frac real, avg_width int, n_distinct real,
        most_common_vals text[], most_common_freqs real[], histogram_bounds text[], correlation real, most_common_elems
        text[], most_common_elem_freqs real[], elem_count_histogram real[]""",
}.items():
    empty(f"pg_catalog.{_name}", _definition)
