"""Frontends by name: languages over the same rows (SQL, documents, GraphQL), each in a package unknown to this layer.

    entry point group phantomdb.frontends       redis = phantomdb_redis:RedisFrontend

A frontend is a class with a `name` and the interfaces it offers: `session` for programs, `routes` for the HTTP server,
`connect` for its own protocol on its own port. Installing a package with such an entry point adds a frontend.
"""

from __future__ import annotations

from functools import cache
from typing import Any

from phantomdb.query.errors import FeatureNotSupported
from phantomdb.query.support import entry_points

GROUP = "phantomdb.frontends"


def installed() -> list[str]:
    """The names of all installed frontends."""
    return entry_points.names(GROUP)


@cache
def frontend(name: str) -> Any:
    """A Frontend (query/frontends/). Raises FeatureNotSupported if none of this name is installed, or it is broken."""
    if (found := entry_points.load(GROUP, name, lambda made: made())) is None:
        raise FeatureNotSupported(f'no frontend "{name}" is installed')
    return found
