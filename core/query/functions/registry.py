"""An earlier name of phantomdb.core.functions.registry, for the programs that import it."""

from phantomdb.core.functions.registry import *  # noqa: F403
