"""Values of every data type, for tests/property/test_types.py. A new type adds its samples here."""

from __future__ import annotations

SETUP = """
CREATE TYPE mood AS ENUM ('sad', 'happy');
ALTER TYPE mood ADD VALUE 'ok' BEFORE 'happy';
CREATE COLLATION blind (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TYPE floatrange AS RANGE (subtype = float8);
CREATE TYPE amount AS (value numeric, currency text);
CREATE TYPE visit AS (mood mood, host inet)
"""

# By the type as SQL writes it: texts in ascending order, as PostgreSQL 15 sorts them. A tuple holds equal values.
SAMPLES: dict[str, list[str | tuple[str, ...]]] = {
    "bool": [("f", "no"), "t"],
    "bytea": ["\\x", "\\x00", "\\x0000", "\\xff"],
    "floatrange": ["empty", "(,-1.5]", ("[0,1)", "[-0,1)"), "[0,NaN]", "(9,10)", "[10,)"],
    "uuid": ["00000000-0000-0000-0000-00000000000a", "f0000000-0000-0000-0000-000000000000"],
    "int2": ["-10", "-9", "9", "10"],
    "int4": ["-2147483648", "0", "9", "10"],
    "int8": ["-1", "9", "9223372036854775807"],
    "oid": ["9", "10", "4294967295"],
    "xid8": ["0", ("9", " 9"), "10", "9223372036854775807"],
    "xid": ["0", ("9", " 9"), "10", "4294967295"],
    "pg_lsn": ["0/0", ("0/A", "00/0a"), "0/10", "9/0", "FFFFFFFF/FFFFFFFF"],
    "point": ["(-10,5)", ("(0,0)", "-0, 0"), "(0,9)", "(0,10)", "(1.5,-1e300)"],
    "cube": ["()", "(-1)", ("(0),(2)", "(2),(-0)"), "10", ("(1, 2)", "[(1,2),(1,2)]")],
    "float4": ["-Infinity", ("0", "-0"), "1.5", "NaN"],
    "float8": ["-1e300", ("0", "-0"), "9", "10", "Infinity", "NaN"],
    "numeric": ["-10", ("1.0", "1.00"), "9", "10"],
    "text": ["", "Z", "a", "a ", "é"],
    "varchar": ["B", "a", "ab"],
    "bpchar(3)": [("a", "a  "), "ab", "b"],
    "name": ["B", "a"],
    '"char"': ["B", "a"],
    "date": ["0999-01-01", "2024-02-29", "2024-10-01"],
    "time": ["09:00", "10:00", "10:00:00.5"],
    "timestamp": ["1999-12-31 23:59:59.5", "2000-01-01"],
    "timestamptz": [("2024-01-01 12:00+02", "2024-01-01 10:00+00"), "2024-01-01 09:00-05"],
    "interval": ["-1 day", "23 hours", ("1 mon", "30 days"), "1 year"],
    "interval day to hour": ["-1 0", "23", ("1 0", "1 day 00:59")],
    "money": ["-$1,000.00", ("9", "$9.004"), "10"],
    "jsonpath": ["$", ("$.a", 'lax $."a"'), "$.a ? (@ > 1)"],
    "json": ['"b"', ("1", "1.0"), "true", "[1]", ('{"a": 1, "b": 2}', '{"b":2,"a":1}')],
    "jsonb": ['"b"', ("1", "1.0"), "true", "[1]", ('{"a": 1, "b": 2}', '{"b":2,"a":1}')],
    "bit(3)": ["001", "010", "100"],
    "varbit": ["0", "00", "1"],
    "timetz": ["12:00+05", "09:00+01", "08:00+00", "07:00-05"],
    "inet": ["9.1.2.3", "10.0.0.0/8", "10.0.0.7/16", ("10.0.0.7", "10.0.0.7/32"), "::1", "::ffff:1.2.3.4"],
    "cidr": ["9.0.0.0/8", ("10", "10.0.0.0/8"), "10.0.0.0/16", "2001:db8::/32"],
    "macaddr": [("08:00:2b:01:02:03", "0800.2B01.0203"), "f0:00:00:00:00:00"],
    "macaddr8": [("08:00:2b:ff:fe:01:02:03", "0800.2B01.0203"), "f0:00:00:00:00:00:00:00"],
    "int4range": ["empty", "(,9)", ("[9,10)", "[9,9]"), "[9,)", "[10,20)"],
    "int4multirange": ["{}", "{[9,10)}", "{[9,10),[20,)}", "{[10,20)}"],
    "int8range": ["empty", "(,9)", "[9,10)", "[9,)", "[10,20)"],
    "int8multirange": ["{}", "{[9,10)}", "{[9,10),[20,)}", "{[10,20)}"],
    "numrange": ["empty", "(,9)", ("[9,10)", "[9.0,10.00)"), "[9,)", "[10,20)"],
    "nummultirange": ["{}", ("{[9,10)}", "{[9.0,10.00)}"), "{[9,10),[20,)}", "{[10,20)}"],
    "daterange": ["empty", "(,0999-01-01)", "[0999-01-01,2024-02-29)", "[0999-01-01,)", "[2024-02-29,2024-10-01)"],
    "datemultirange": [
        "{}",
        "{[0999-01-01,2024-02-29)}",
        "{[0999-01-01,2024-02-29),[2024-10-01,)}",
        "{[2024-02-29,2024-10-01)}",
    ],
    "tsrange": ["empty", "(,0999-01-01)", "[0999-01-01,2024-02-29)", "[0999-01-01,)", "[2024-02-29,2024-10-01)"],
    "tsmultirange": [
        "{}",
        "{[0999-01-01,2024-02-29)}",
        "{[0999-01-01,2024-02-29),[2024-10-01,)}",
        "{[2024-02-29,2024-10-01)}",
    ],
    "tstzrange": ["empty", "(,1999-01-01)", "[1999-01-01,2024-02-29)", "[1999-01-01,)", "[2024-02-29,2024-10-01)"],
    "tstzmultirange": [
        "{}",
        "{[1999-01-01,2024-02-29)}",
        "{[1999-01-01,2024-02-29),[2024-10-01,)}",
        "{[2024-02-29,2024-10-01)}",
    ],
    'text COLLATE "de-x-icu"': ["", "a", "A", "Ärger", "Arm", "b", "Z"],
    "varchar COLLATE blind": ["", ("a", "A"), ("ä", "Ä"), ("Ab", "aB"), "z"],
    "citext": ["", ("a", "A"), "ab", ("B", "b"), ("é", "É")],
    "hstore": ["", ("a=>1, b=>2", '"b"=>"2","a"=>"1"'), "a=>2", "a=>NULL"],  # here by their texts
    "ltree": ["", "A", "a", "a.b", "a.b.c", "a.c", "a_b", "ab"],
    "vector": ["[-10]", "[-9,1]", ("[0]", " [ -0 ] "), "[0,-1]", ("[1.5,2]", "[15e-1,2.0]"), "[10]"],
    "vector(2)": ["[-1,5]", ("[0,0]", "[-0,0]"), "[0,1e-40]", "[3e38,0]"],
    "halfvec": ["[-65504]", ("[0]", "[1e-9]"), ("[0.1]", "[0.09998]"), "[0.1,0]", "[9]", "[10]"],
    "regdictionary": ["simple", "english_stem", ("unaccent", "public.unaccent")],
    "regconfig": ["simple", ("english", "pg_catalog.English"), "german"],
    "tsvector": ["", "b", "a:2", "a:1A", "a:1", ("a b", "b 'a' a"), ("'it''s':1,3B z", "z it\\'s:3b,1,3")],
    "tsquery": ["", ("a", "a:*B"), "tea", "!a", "a <2> b", ("a <-> b", "(a)<1>b"), "a | b", "a & b"],
    "mood": ["sad", "ok", "happy"],
    "mood[]": ["{}", "{sad,happy}", "{sad,NULL}", "{ok}", "{happy}"],
    "int4[]": ["{}", "{9}", "{9,1}", "{10}"],
    "inet[]": ["{9.0.0.1}", "{9.0.0.1,9.0.0.1}", "{10.0.0.1}"],
    "amount": [("(1.0,EUR)", "(1.00,EUR)"), "(9,EUR)", "(10,CHF)", "(10,)", "(,EUR)"],
    "amount[]": [('{"(1.0,EUR)"}', '{"(1,EUR)"}'), '{"(9,EUR)"}', '{"(10,EUR)"}'],
    "visit": ["(sad,9.0.0.1)", "(sad,10.0.0.1)", "(happy,1.0.0.1)"],
}

# A column of such a type holds oids, so the samples of oid stand for it.
STORED_AS_OID = {
    "regproc",
    "regprocedure",
    "regclass",
    "regtype",
    "regnamespace",
    "regrole",
    "regoper",
    "regoperator",
    "regcollation",
}
