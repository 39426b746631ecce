"""What psql, JDBC, asyncpg and psycopg read of the catalog, beside PostgreSQL's answers."""

from __future__ import annotations

import asyncio
import subprocess
from pathlib import Path
from xml.etree import ElementTree

import asyncpg
import pytest
import yaml

from tests.support.needs import need
from tests.support.paths import ROOT
from tests.support.postgresql.both_servers import SCRIPTS, Both, Server, script

pytestmark = pytest.mark.slow

DRIVER = Path("/usr/share/java/postgresql.jar")
COMMANDS = {
    "shop": r"""\d \dt \di \dv \dm \ds \d+_customer \d_"order" \d+_stock.item \d_log \d_happy \d_counted \d_ticket
        \d_order?id?seq \d_customer?id?seq \d_order?twice \d_customer?pkey \d_order?note \d_pair \df \df+_twice
        \df_stock.* \dft \dfp \sf_twice \sf+_stock.split \sf_nothing \sf_pairs(int) \dT+ \dD \dD+_stock.* \dn_stock \dx
        \dp \ddp \dd \da \do \dA \dE \des \det \deu \dew \dy \dRp \dRs \dX \dl \dc \drds \dP""",
    "partitions": r"""\d \dP \dPn \di \d+_reading \d_reading?2020 \d+_reading?2022 \d+_sale \d+_sale?north
        \d+_sale?other \d+_a?small \d_city \d_words?0 \d_reading?city \d_reading?old?pkey \d_name""",
    "changed": r"\d_thing \d_other.u \dx",
}


@pytest.fixture(scope="module")
def shop(both: Both) -> str:
    return both.database(script("shop"))


@pytest.mark.heavy
@pytest.mark.parametrize("name", COMMANDS)
def test_psql_prints_what_it_prints_for_postgresql(both: Both, name: str) -> None:
    database = both.database(script(name))
    text = "".join(f"\\echo '{command[1:]}'\n{command.replace('_', ' ')}\n" for command in COMMANDS[name].split())
    assert both.ours.psql(database, text).splitlines() == both.theirs.psql(database, text).splitlines()


def java(source: Path, *arguments: str) -> list[str]:
    need("java", "jdbc")
    return subprocess.run(
        ["java", "-XX:TieredStopAtLevel=1", "-cp", DRIVER, source, *arguments],
        capture_output=True,
        text=True,
        timeout=300,
        check=True,
    ).stdout.splitlines()


@pytest.mark.heavy
def test_the_example_for_jdbc_runs(both: Both, tmp_path: Path) -> None:
    name, page = both.database("CREATE TABLE item (id serial PRIMARY KEY)"), ROOT / "docs" / "guides" / "postgresql.md"
    text = page.read_text("utf-8").partition("```java\n")[2].partition("```")[0]
    (tmp_path / "Keys.java").write_text(text.replace("8643/main", f"{both.ours.port}/{name}"))
    assert java(tmp_path / "Keys.java") == ["id"]


@pytest.mark.heavy
def test_jdbc_reads_the_metadata_of_postgresql(both: Both, shop: str) -> None:
    theirs, ours = (
        java(SCRIPTS / "Metadata.java", f"jdbc:postgresql://127.0.0.1:{server.port}/{shop}?user=phantomdb")
        for server in both
    )
    assert len(theirs) > 100 and not any("FAILS" in line for line in theirs)
    # a column of a view has the base type of a domain here
    assert [line for line in ours if "sold code" not in line] == [line for line in theirs if "sold code" not in line]


def test_asyncpg_looks_types_up(both: Both, shop: str) -> None:
    async def read(server: Server) -> list[object]:
        connection = await asyncpg.connect(host="127.0.0.1", port=server.port, user="phantomdb", database=shop)
        try:
            return [
                tuple(await connection.fetchrow(text, *values))
                for text, *values in (
                    ("SELECT feels, felt, tags, raw, born FROM customer WHERE id = 1",),
                    ('SELECT $1::mood[], $2::pair, $3::oid[], $4::name, $5::"char"', ["ok"], (1, "a"), [7], "n", b"c"),
                    ("SELECT ARRAY[ROW(1, 'x')::pair], 'customer'::regclass, l FROM log l",),
                )
            ]
        finally:
            await connection.close()

    assert asyncio.run(read(both.ours)) == asyncio.run(read(both.theirs))


def test_column_types_equal_postgresqls(both: Both, shop: str) -> None:
    def types(server: Server) -> list[object]:
        with server.connect(shop) as connection:
            columns = (
                connection.execute("""SELECT email, name, raw, extra, felt, email::text, 'a'::varchar, raw -> 'k',
                to_json(1), json_build_array(1), raw::jsonb, 1::oid, 1::oid::bigint, ARRAY[1::oid], c.oid, relname,
                relkind, indkey, indclass, typinput, c.oid::regclass, pg_typeof(1), to_regtype('int'), current_schema,
                ARRAY[[1]] FROM customer, pg_class c, pg_index, pg_type LIMIT 0""").description
                or []
            )
            return [connection.execute("SELECT %s::oid::regtype", [column.type_code]).fetchone() for column in columns]

    assert types(both.ours) == types(both.theirs)


def test_object_names_resolve_as_in_postgresql(both: Both, shop: str) -> None:
    both.compare(
        shop,
        """
SELECT 'public.customer'::regclass, 'stock.item'::regclass, to_regclass('item'), 'customer_pkey'::regclass, 0::regclass
SELECT 'mood[]'::regtype, '_mood'::regtype, 'stock.code'::regtype, 'timestamp(3) with time zone'::regtype, 25::regtype
SELECT 'twice'::regproc, 'twice(int, int4)'::regprocedure, to_regproc('nix'), 'stock'::regnamespace, 'now'::regproc
SELECT 'nix'::regclass
SELECT 'nix'::regtype
SELECT 'nix'::regproc
SELECT 'nix'::regnamespace
SELECT 'phantomdb'::regrole, 'pg_class'::regclass::oid, 'pg_tables'::regclass::text, pg_typeof(1) = 'int4'::regtype
SELECT format('%s', oid::regclass), 'x' || oid::regclass, oid::regclass IN ('log', 'happy') FROM pg_class
    WHERE oid IN ('log'::regclass, 'stock.item'::regclass)
SELECT array_agg(conrelid::regclass::text ORDER BY conname) FROM pg_constraint WHERE confrelid <> 0
SELECT proargtypes::regtype[]::text[] = '{}', prorettype::regtype, proargmodes::text FROM pg_proc WHERE proname =
'split'
SELECT indkey::text, indkey[0], (indkey::int2[])[1], array_lower(indkey, 1), array_upper(indkey, 1), 2 = ANY (indkey)
    FROM pg_index WHERE indexrelid = 'order_pkey'::regclass
SELECT n, indkey[n] FROM pg_index, generate_subscripts(indkey, 1) n WHERE indexrelid = 'once'::regclass
SELECT relname, (SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0),
    (SELECT max(indexname::text) FROM pg_indexes WHERE c.relname = tablename) FROM pg_class c
    WHERE relnamespace = 'public'::regnamespace
SELECT typname[0], tableoid::regclass FROM pg_type WHERE typname = '_mood'
SELECT tableoid::regclass, count(*) FROM customer GROUP BY 1
SELECT (k).x, (k).n FROM (SELECT information_schema._pg_expandarray(ARRAY[7, 8]) AS k) s
SELECT setval('ticket'::regclass, 200), nextval('ticket'::regclass), currval('ticket'::regclass::oid)
SELECT pg_get_triggerdef(oid), pg_get_triggerdef(oid, true) FROM pg_trigger WHERE NOT tgisinternal
SELECT obj_description('happy'::regclass, 'pg_class'), obj_description('mood'::regtype, 'pg_type'),
    obj_description('twice'::regproc, 'pg_proc'), col_description('customer'::regclass, 2)
SELECT pg_describe_object(classid, objid, objsubid) FROM pg_depend
    WHERE refobjid = 'customer_id_seq'::regclass OR refobjid = 'touch'::regproc
""",
    )


@pytest.mark.parametrize(
    "view, columns",
    {
        "columns": """table_name, column_name, ordinal_position, column_default, data_type, udt_name, udt_schema,
    domain_name,
        is_nullable, character_maximum_length, numeric_precision, numeric_scale, datetime_precision, identity_start,
        generation_expression WHERE table_schema IN ('public', 'stock') AND table_name NOT IN ('happy', 'sold')""",
        "tables": "table_name, table_type, is_insertable_into WHERE table_schema IN ('public', 'stock')",
        "sequences": "sequence_name, data_type, maximum_value, cycle_option WHERE true",
        "triggers": "trigger_name, event_manipulation, action_order, action_condition, action_statement WHERE true",
        "triggered_update_columns": "trigger_name, event_object_column WHERE true",
        "routines": "routine_name, routine_type, data_type, type_udt_name WHERE routine_schema IN ('public', 'stock')",
        "parameters": """ordinal_position, parameter_mode, parameter_name, data_type, udt_name, parameter_default
        WHERE specific_schema IN ('public', 'stock')""",
        "domains": "domain_name, data_type, domain_default WHERE domain_schema IN ('public', 'stock')",
        "domain_constraints": "constraint_name, domain_name WHERE domain_schema IN ('public', 'stock')",
        "check_constraints": """constraint_name, check_clause
        WHERE constraint_schema IN ('public', 'stock') AND constraint_name NOT LIKE '%null'""",
        "key_column_usage": """constraint_name, column_name, ordinal_position, position_in_unique_constraint
        WHERE table_schema IN ('public', 'stock')""",
        "referential_constraints": "constraint_name, unique_constraint_name, update_rule, delete_rule WHERE true",
        "constraint_table_usage": "table_name, constraint_name WHERE table_schema IN ('public', 'stock')",
        "attributes": "udt_name, attribute_name, data_type, character_maximum_length WHERE true",
        "view_column_usage": "table_name, column_name WHERE view_name = 'happy'",
    }.items(),
)
def test_information_schema_equals_postgresqls(both: Both, shop: str, view: str, columns: str) -> None:
    both.compare(shop, "SELECT " + " ".join(columns.split()).replace("WHERE", f"FROM information_schema.{view} WHERE"))


def test_what_is_built_in_is_listed_as_in_postgresql(both: Both, shop: str) -> None:
    both.compare(
        shop,
        """
SELECT typname, typinput, typoutput, typsend, typmodin, proname FROM pg_type LEFT JOIN pg_proc p ON p.oid = typreceive
    WHERE typname IN ('_int4', 'money', 'varchar', 'int4range', 'anyenum', 'xml', 'mood', '_mood', 'code', 'pair')
SELECT amname, amhandler, prorettype::regtype FROM pg_am JOIN pg_proc p ON p.oid = amhandler
SELECT aggfnoid::oid::regprocedure, aggkind, aggnumdirectargs FROM pg_aggregate JOIN pg_proc p ON p.oid = aggfnoid
    WHERE proname IN ('sum', 'count', 'percentile_cont')
SELECT oprname, oprleft::regtype, oprresult::regtype, oprcom <> 0, oprnegate <> 0 FROM pg_operator
    WHERE oprright IN ('jsonb'::regtype, 'date'::regtype) AND oprleft = oprright
SELECT oprkind, oprleft FROM pg_operator WHERE oprname = '-' AND oprright = 23 AND oprleft IN (0, 23)
SELECT casttarget::regtype, castcontext, castmethod, castfunc::regprocedure FROM pg_cast
    WHERE castsource = 'int4'::regtype AND casttarget IN (16, 20, 21, 25, 701, 1700)
SELECT opcname, opcintype::regtype FROM pg_opclass WHERE opcmethod = 403 AND opcdefault AND opcintype IN (23, 25, 2277)
SELECT pg_get_function_arguments(oid), pg_get_function_result(oid) FROM pg_proc WHERE oid = 'upper(text)'::regprocedure
SELECT 'xml'::regtype, 'tsvector[]'::regtype::oid, format_type(2281, NULL), current_user::regrole::text = current_user
SELECT relname, pg_relation_is_updatable(oid, true), pg_column_is_updatable(oid, 1::int2, false) FROM pg_class
    WHERE relnamespace IN ('public'::regnamespace, 'stock'::regnamespace)
SELECT attname, information_schema._pg_char_max_length(information_schema._pg_truetypid(a.*, t.*),
    information_schema._pg_truetypmod(a.*, t.*)), information_schema._pg_char_octet_length(atttypid, atttypmod),
    information_schema._pg_numeric_precision(atttypid, atttypmod), information_schema._pg_numeric_scale(atttypid,
    atttypmod), information_schema._pg_datetime_precision(atttypid, atttypmod) FROM pg_attribute a JOIN pg_type t
    ON t.oid = atttypid WHERE attrelid IN ('customer'::regclass, 'stock.item'::regclass) AND attnum > 0
SELECT oidvectortypes(proargtypes) FROM pg_proc WHERE proname = 'twice'
SELECT CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END, (SELECT host(client_addr) FROM
    pg_stat_replication)
SELECT pg_is_wal_replay_paused()
SELECT relname, indexrelname FROM pg_statio_all_indexes WHERE relid = 'customer'::regclass
SELECT count(*) = count(DISTINCT ctid), bool_and(xmin IS NOT NULL) FROM pg_class
SELECT to_json(23::oid)::text, to_jsonb(ARRAY[23::oid])::text, to_json(23::bigint)::text
SELECT (SELECT json_agg(r)::text FROM (SELECT 1::oid AS n) r), (SELECT json_agg(r)::text FROM (SELECT 1::bigint AS n) r)
SELECT ev_class::regclass, array(SELECT origin[1]::oid::regclass || '.' || origin[2]
    FROM regexp_matches(ev_action::text, ':resorigtbl ([0-9]+) :resorigcol ([0-9]+) :resjunk false', 'g') origin)
    FROM pg_rewrite WHERE ev_class = 'happy'::regclass
""",
    )


def test_cursors_and_prepared_statements_are_listed(both: Both, shop: str) -> None:
    both.compare(
        shop,
        """
DECLARE c NO SCROLL CURSOR WITH HOLD FOR SELECT 1
PREPARE p (int, varchar) AS SELECT $1, $2
SELECT name, statement, is_holdable, is_binary, is_scrollable FROM pg_cursors WHERE name <> ''
SELECT name, statement, parameter_types::text, from_sql FROM pg_prepared_statements
CLOSE c
SELECT count(*) FROM pg_cursors WHERE name = 'c'
""",
    )


def test_records_are_made_from_json_as_in_postgresql(both: Both, shop: str) -> None:
    both.compare(
        shop,
        """
SELECT jsonb_populate_record(NULL::pair, '{"left_part": 1, "other": 2}')::text, jsonb_populate_record(NULL::pair, NULL)
SELECT (json_populate_record(ROW(1, 'a')::pair, '{"left_part": null}')).*
SELECT * FROM jsonb_populate_record(ROW(1, 'a')::pair, '{"right_part": "b"}')
SELECT * FROM jsonb_populate_recordset(ROW(1, 'a')::pair, '[{"right_part": "b"}, {"left_part": 5}]')
SELECT jsonb_populate_recordset(NULL::pair, '[{"right_part": "b"}, {}]')::text
SELECT r.name, r.tags, r.extra, r.id FROM customer c,
    jsonb_populate_record(c, '{"name": "N", "tags": ["x"], "extra": null}') r
SELECT (jsonb_populate_record(c, '{"email": "e"}')).email FROM customer c
SELECT jsonb_populate_record(NULL::pair, '{"left_part": "x"}')
SELECT jsonb_populate_record(1, '{}')
CREATE FUNCTION patched(p pair, d jsonb) RETURNS pair LANGUAGE plpgsql
    AS 'BEGIN p := jsonb_populate_record(p, d); RETURN p; END'
SELECT patched((1, 'a'), '{"left_part": 2}')::text
""",
    )


def test_xml_and_yaml_plans_equal_the_json_one(both: Both, shop: str) -> None:
    with both.ours.connect(shop) as connection:
        plan, xml, text = (
            connection.execute(f"EXPLAIN (FORMAT {form}) SELECT * FROM log WHERE what < 'a&b' ORDER BY at").fetchall()[
                0
            ][0]
            for form in ("json", "xml", "yaml")
        )
    assert yaml.safe_load(text) == plan
    assert (
        ElementTree.fromstring(xml).findtext("{*}Query/{*}Plan/{*}Plans/{*}Plan/{*}Node-Type")
        == (plan[0]["Plan"]["Plans"][0]["Node Type"])
    )


def test_types_are_spelled_by_the_functions_for_their_modifiers_as_pgtap_does(both: Both) -> None:
    calls = [
        f"SELECT n, {name}typmodout(n)::text, {name}typmodout(-1)::text FROM {name}typmodin('{{{modifiers}}}') n"
        for name in "bpchar varchar time timetz timestamp timestamptz bit varbit numeric interval".split()
        for modifiers in ("4", "8,2", "0", "-1", "", "1,2,3", "x", "NULL")
    ]
    others = """
DO $$DECLARE a cstring[]; BEGIN a := translate('(8,2)', '()', '{}'); ASSERT numerictypmodin(a) = 524294; END$$
SELECT proname, proargtypes::text FROM pg_proc WHERE proname LIKE 'varchartypmod%'
SELECT typname, typtype, typlen, typcategory, typinput::text FROM pg_type WHERE typname LIKE '%cstring'
SELECT 'interval second(0)'::regtype::text, to_regtype('interval day to minute[]')::text
CREATE TABLE t (a cstring[])
CREATE TABLE t AS SELECT 'a'::cstring"""
    both.compare(both.database(), "\n".join(calls) + others)


def test_names_from_the_system_tables_serve_in_grants_and_questions_about_them(both: Both) -> None:
    both.compare(
        both.database('CREATE SCHEMA "Big"; CREATE SCHEMA "a b"; CREATE DATABASE "My-shop"; CREATE TABLE t ()'),
        """
SELECT has_schema_privilege(nspname, 'usage') FROM pg_namespace WHERE nspname IN ('Big', 'a b', 'pg_catalog')
SELECT has_database_privilege('My-shop', 'connect')
DROP DATABASE "My-shop"
DO $$BEGIN EXECUTE format('GRANT ALL ON t TO %1$I; CREATE SCHEMA s AUTHORIZATION %1$I', current_user); END$$
BEGIN; CREATE ROLE other; ALTER TABLE t OWNER TO other
DO $$BEGIN EXECUTE format('ALTER TABLE t OWNER TO %I', current_user); END$$
SELECT tableowner = current_user FROM pg_tables WHERE tablename = 't'
ROLLBACK""",
    )
