"""Fast statements (statements.py) for BEGIN, COMMIT and ROLLBACK without options."""
from __future__ import annotations

from typing import TYPE_CHECKING

from phantomdb.core.catalog.catalog import Catalog
from phantomdb.core.query.fast.statements import FastStatement, Parameters
from phantomdb.core.query.session import Session

if TYPE_CHECKING:
    from phantomdb.core.query.result import Result
    from phantomdb.core.query.session_state import SessionState

TAGS = ("BEGIN", "COMMIT", "ROLLBACK")


class Control(FastStatement):
    """Does what its tag says, under any catalog, and raises the errors of that. It gives up where the general path has
    more to say: a notice, or the tag of a failed transaction."""

    __slots__ = ()

    def __init__(self, tag: str, text: str) -> None:
        super().__init__(Catalog(), tag, True)
        self.text = text

    def run(self, session: SessionState, parameters: Parameters) -> Result | None:
        if parameters or session.is_failed or session.depth or (session.all_rows is None) != (self.tag == "BEGIN"):
            return None
        assert isinstance(session, Session)
        if self.tag == "BEGIN":
            session.begin()
        elif self.tag == "COMMIT":
            session.commit()
        else:
            session.rollback()
        return self.without_rows()
