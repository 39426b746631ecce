"""The limits of a brief query, whose fields run inline (query/prepared/inline_queries.py).

A query is brief if it has few fields, none of them in Python, and each of its plans is. Since it cannot take long, it
needs no time limit, and in a server no thread.
"""

from __future__ import annotations

FIELDS_MAX = 200  # of the operation, aliases and those of fragments counted
# A server's loop has these limits, too.
TEXT_CHARACTERS_MAX = 16 << 10
VARIABLES_BYTES_MAX = 1000  # as JSON; each of their values is checked in Python
RESPONSE_BYTES_MAX = 128 << 10
