"""Which module of this package defines which data types. A new type adds its line here."""

MODULES = {
    "basics": "bool bytea uuid unknown any void trigger aclitem xid",
    "numbers": "int2 int4 int8 oid float4 float8 numeric",
    "texts": "text varchar bpchar name char",
    "moments": "date time timestamp timestamptz",
    "intervals": "interval",
    "json": "json jsonb",
    "jsonpath": "jsonpath",
    "money": "money",
    "containers": "record int2vector oidvector",
    "object_names": "regproc regprocedure regclass regtype regnamespace regrole",
    "bits": "bit varbit",
    "zoned_times": "timetz",
    "citext": "citext",
    "hstore": "hstore",
    "ltree.paths": "ltree lquery ltxtquery",
    "unaccent": "regdictionary",
    "network": "inet cidr macaddr",
    "ranges.functions": """int4range int8range numrange daterange tsrange tstzrange int4multirange int8multirange
        nummultirange datemultirange tsmultirange tstzmultirange""",
}

# The types of the first releases. A type of the catalog may hide any other, since it may have had the name first.
RESERVED = frozenset(
    """bool bytea uuid int2 int4 int8 oid float4 float8 numeric text varchar bpchar name char date time timestamp
    timestamptz interval json jsonb regproc regprocedure regclass regtype regnamespace regrole bit varbit timetz inet
    cidr macaddr money jsonpath""".split()
)
