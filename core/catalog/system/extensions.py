"""The extensions of PostgreSQL whose functions are built in."""

from __future__ import annotations

from typing import NamedTuple


class Extension(NamedTuple):
    version: str
    summary: str
    functions: tuple[str, ...] = ()  # those that PostgreSQL lacks without it


EXTENSIONS = {
    "plpgsql": Extension("1.0", "PL/pgSQL procedural language"),
    "pgcrypto": Extension(
        "1.3", "cryptographic functions", ("crypt", "digest", "gen_random_bytes", "gen_salt", "hmac")
    ),
    "pg_stat_statements": Extension("1.10", "track execution statistics of statements"),
    "uuid-ossp": Extension("1.1", "generate universally unique identifiers (UUIDs)", ("uuid_generate_v4",)),
    "btree_gin": Extension("1.3", "support for indexing common datatypes in GIN"),
    "btree_gist": Extension("1.7", "support for indexing common datatypes in GiST"),
}
EXTENSION_OF = {function: name for name, extension in EXTENSIONS.items() for function in extension.functions}
