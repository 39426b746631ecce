"""An earlier name of phantomdb.core.query.sessions.session, for the programs that import it."""

from phantomdb.core.query.sessions.session import *  # noqa: F403
