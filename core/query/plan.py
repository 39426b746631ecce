"""An earlier name of phantomdb.core.plans.plan, for the programs that import it."""

from phantomdb.core.plans.plan import *  # noqa: F403
