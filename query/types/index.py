"""Which module defines which of the basic types. Modules are named from phantomdb.query."""

MODULES = {
    "basic_types.basics": "bool bytea uuid unknown any void trigger aclitem",
    "basic_types.numbers": "int2 int4 int8 oid float4 float8 numeric",
    "basic_types.texts": "text varchar bpchar name char",
    "basic_types.datetimes": "date time timestamp timestamptz",
    "basic_types.intervals": "interval",
    "basic_types.json": "json jsonb",
    "basic_types.refcursor": "refcursor",
    "basic_types.cstring": "cstring",
    "basic_types.polymorphic": """anyelement anynonarray anyenum anyarray anyrange anymultirange anycompatible
        anycompatiblenonarray anycompatiblearray anycompatiblerange anycompatiblemultirange""",
    "basic_types.containers": "record int2vector oidvector",
}

# PostgreSQL's own types that take modifiers, and how many at most.
WITH_MODIFIERS = dict.fromkeys("bpchar varchar time timetz timestamp timestamptz bit varbit".split(), 1)
WITH_MODIFIERS |= {"interval": 2, "numeric": 2}

# The types of columns that are declared as regclass and its like, and what they are declared as.
STORED_NAMES = {
    f"stored {name}": name
    for name in "regproc regprocedure regclass regtype regnamespace regrole regoper regoperator regcollation".split()
}
# The members of a family that take fewer values than the others: see DataType.narrow().
NARROW = ("name", "char", "oid")

# The data types that pg_type has no row of its own for, and that SQL cannot name: their modules and classes.
UNLISTED = {
    "array": ("basic_types.containers", "Array"),
    "from zero": ("basic_types.containers", "ArrayFromZero"),
    "row": ("basic_types.containers", "Record"),
    "enum": ("basic_types.enumerations", "Enumerated"),
    "json as jsonb": ("basic_types.json", "JsonAsJsonb"),
}

# The data types that have the values and operations of a primitive one, and differ in what clients are told, in their
# modifiers and in their subscripts. Planning needs to know this without loading them. Their types are equal, so the
# members of a family share their cached casts, and must read and write values alike.
FAMILIES = {
    "varchar": "text",
    "name": "text",
    "char": "text",
    "typeof": "text",
    "oid": "int8",
    **dict.fromkeys(STORED_NAMES, "int8"),
    "json as jsonb": "jsonb",
    "int2vector": "array",
    "oidvector": "array",
    "from zero": "array",
}
# Where catalogs store a member of a family under another word than its name.
OF_ALIAS = {"regtype": "typeof", "json": "json as jsonb"}

# The types of the first releases. A type of the catalog may hide any other, since it may have had the name first.
RESERVED = frozenset(
    """bool bytea uuid int2 int4 int8 oid float4 float8 numeric text varchar bpchar name char date time timestamp
    timestamptz interval json jsonb regproc regprocedure regclass regtype regnamespace regrole bit varbit timetz inet
    cidr macaddr money jsonpath""".split()
)


# The types whose constants name a type or a function. A cast to one is a call of its name.
NAMING_TYPES = frozenset({"regtype", "regproc", "regprocedure"})
