"""The oids of the built-in objects of text search.

PostgreSQL fixes those of `simple` and of the parser, and numbers the others when it makes a database. Here they are
below 10000, so that no program takes them for a user's.
"""

from __future__ import annotations

from phantomdb.query.catalog.search_configurations import LANGUAGES, SIMPLE

PARSER, PARSER_OID = "default", 3722
TEMPLATE_OIDS = {SIMPLE: 3727, "snowball": 8800}
CONFIGURATION_OIDS = {SIMPLE: 3748, **{language: 8802 + 2 * at for at, language in enumerate(LANGUAGES)}}
DICTIONARY_OIDS = {SIMPLE: 3765, **{f"{language}_stem": 8801 + 2 * at for at, language in enumerate(LANGUAGES)}}
UNACCENT_OID = 14030  # the dictionary of that extension
