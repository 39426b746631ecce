"""The library: those of PostgreSQL's functions and types that no plan needs in order to run, and text search.

functions/     mathematics, statistics, series, templates, paths of SQL/JSON, bytes, hashes, and those of extensions
types/         ranges, networks, money, bits, geometry, hstore, ltree, citext, vectors, tsvector ...
text_search/   parser, dictionaries, queries and ranks
indexes/       the index methods and operator classes for all these
tables/        what text search does to the rows of a table
scores.py      the functions that score a text by the statistics of an index

It is a plug-in: it may import any room of query/, and none imports it. The tables below declare what it has,
in modules that are named from phantomdb.query. The registries read them (query/support/library_contents.py), and load
a module when a statement first needs it. Without this folder they refuse its names.
"""

from phantomdb.query.library import function_index

FUNCTIONS = function_index.NAMES
OVERLOADS_FOR_OWN_TYPES = function_index.FOR_OWN_TYPES

# A new type adds its name here.
TYPES = {
    "library.types.jsonpath": "jsonpath",
    "library.types.money": "money",
    "library.types.transaction_ids": "xid xid8",
    "library.types.log_positions": "pg_lsn",
    "library.types.geometry.points": "point",
    "library.types.geometry.cubes": "cube",
    "library.types.bits": "bit varbit",
    "library.types.zoned_times": "timetz",
    "library.types.citext": "citext",
    "library.types.hstore": "hstore",
    "library.types.ltree.paths": "ltree lquery ltxtquery",
    "library.types.vectors.functions": "vector halfvec",
    "library.types.text_search.functions": "tsvector tsquery regconfig regdictionary",
    "library.types.network": "inet cidr",
    "library.types.mac_addresses": "macaddr macaddr8",
    "library.types.ranges.functions": """int4range int8range numrange daterange tsrange tstzrange int4multirange
        int8multirange nummultirange datemultirange tsmultirange tstzmultirange""",
}
# The data types that SQL cannot name: their modules and classes.
UNLISTED_TYPES = {
    "range": ("library.types.ranges.user_types", "UserRangeType"),
    "multirange": ("library.types.ranges.user_types", "UserMultirangeType"),
}

# By the name of an index method, the modules that register it, or further operator classes of it.
INDEX_METHODS = {
    "bm25": ("library.indexes.text.bm25",),
    "document_texts": ("library.indexes.text.documents",),
    "document_vectors": ("library.indexes.vectors.documents",),
    "intervals": ("library.indexes.interval_classes",),
    "inverted": (
        "library.indexes.inverted.trigrams",
        "library.indexes.inverted.hstore",
        "library.indexes.inverted.ltree",
    ),
    "text": ("library.indexes.text.method",),
    "vectors": ("library.indexes.vectors.method",),
}

# What other rooms call by name: the module, and the function or value. The caller states the type.
SERVICES = {
    "a text search configuration": ("library.text_search.configurations", "configuration"),
    "a text search dictionary": ("library.text_search.configurations", "dictionary"),
    "a text search setting": ("library.types.text_search.types", "REGCONFIG"),
    "built-in ranges": ("library.types.ranges.data_types", "BUILT_IN"),
    "elements of a vector": ("library.types.vectors.documents", "elements_of"),
    "indexing of jsonpath": ("library.indexes.inverted.json_paths", "needed_leaves"),
    "partitioning by hash": ("library._ext.values", "seeded_hash"),
    "restemming": ("library.tables.restemming", "restem"),
    "search of documents": ("library.indexes.collections", "SEARCH"),
    "stemmer version": ("library.text_search.configurations", "version"),
    "the text search parser": ("library.text_search.tokens", "KINDS"),
    "ts_rewrite": ("library.text_search.rewriting", "rewritten"),
    "ts_stat": ("library.text_search.vectors", "statistics"),
    "tsvector_update_trigger": ("library.tables.tsvector_updates", "TsvectorUpdate"),
}
