"""Object ids as clients see them: 32 bits, constant as long as the object exists.

below 16384     PostgreSQL's own, for types, system tables, languages and the like
below 2^30      what has an id in the catalog: query/types/user_oids.py
above           a hash of the name, for what has no id: constraints, triggers, defaults, labels
"""

from __future__ import annotations

from collections.abc import Callable
from zlib import crc32

from phantomdb.query.types.user_oids import HASHED

PG_CATALOG, INFORMATION_SCHEMA = 11, 13000
OWNER, HEAP, PLPGSQL_EXTENSION, DEFAULT_TABLESPACE = 10, 2, 13001, 1663
OWNER_NAME = "phantomdb"  # of the objects that no role of CREATE ROLE owns
COLLATIONS = {"default": 100, "C": 950, "POSIX": 951, "ucs_basic": 962}
LANGUAGES = {"internal": 12, "sql": 14, "plpgsql": 13002}
METHODS = {"btree": 403, "hash": 405, "gist": 783, "gin": 2742, "spgist": 4000, "brin": 3580}
INDEX_HANDLERS = {name: {"btree": "bt", "spgist": "spg"}.get(name, name) + "handler" for name in METHODS}
SYSTEM_SCHEMAS = {"pg_catalog": PG_CATALOG, "information_schema": INFORMATION_SCHEMA}
SYSTEM_TABLES = {
    f"pg_{name}": int(number)
    for name, number in map(
        str.split,
        """
    aggregate 2600, am 2601, amop 2602, amproc 2603, attrdef 2604, attribute 1249, auth_members 1261, authid 1260,
    cast 2605, class 1259, collation 3456, constraint 2606, conversion 2607, database 1262, db_role_setting 2964,
    default_acl 826, depend 2608, description 2609, enum 3501, event_trigger 3466, extension 3079,
    foreign_data_wrapper 2328, foreign_server 1417, foreign_table 3118, index 2610, inherits 2611, init_privs 3394,
    language 2612, largeobject 2613, largeobject_metadata 2995, namespace 2615, opclass 2616, operator 2617,
    opfamily 2753, parameter_acl 6243, partitioned_table 3350, policy 3256, proc 1255, publication 6104,
    publication_namespace 6237, publication_rel 6106, range 3541, rewrite 2618, seclabel 3596, sequence 2224,
    shdepend 1214, shdescription 2396, shseclabel 3592, statistic_ext 3381, subscription 6100, subscription_rel 6102,
    tablespace 1213, transform 3576, trigger 2620, ts_config 3602, ts_config_map 3603, ts_dict 3600, ts_parser 3601,
    ts_template 3764, type 1247, user_mapping 1418""".split(","),
    )
}


def method_oid(name: str) -> int:
    """The oid of an access method: PostgreSQL's, if it has one of that name."""
    # below 16384, or else pg_dump would write CREATE ACCESS METHOD
    return METHODS.get(name) or 4096 + hashed_oid("pg_am", name) % 12288


def hashed_oid(*parts: object) -> int:
    return HASHED | crc32(repr(parts).encode()) & HASHED - 1


class HashedOids:
    """Gives distinct oids. Where two hashes collide, the later gets the next free number. `is_taken`: whether an
    oid has been given elsewhere."""

    def __init__(self, is_taken: Callable[[int], bool] = lambda _number: False) -> None:
        self._taken: set[int] = set()
        self._is_taken = is_taken

    def __call__(self, *parts: object) -> int:
        number = hashed_oid(*parts)
        while number in self._taken or self._is_taken(number):
            number += 1
        self._taken.add(number)
        return number
