"""An earlier name of phantomdb.core.plans.builder, for the programs that import it."""

from phantomdb.core.plans.builder import *  # noqa: F403
