"""An earlier name of phantomdb.core.errors.statements, for the programs that import it."""

from phantomdb.core.errors.statements import *  # noqa: F403
