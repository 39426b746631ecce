"""Fast statements (statements.py) for BEGIN, COMMIT and ROLLBACK without options."""

from __future__ import annotations

from phantomdb.core._ext.rows.runs.statements import ControlRun
from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.query.fast.statements import FastStatement

TAGS = ("BEGIN", "COMMIT", "ROLLBACK")


class Control(ControlRun, FastStatement):
    """Does what its tag says, under any catalog, and raises the errors of that. It gives up where the general path has
    more to say: a notice, or the tag of a failed transaction."""

    __slots__ = ()

    def __init__(self, tag: str, text: str) -> None:
        FastStatement.__init__(self, Catalog(), tag, True)
        self.text = text
