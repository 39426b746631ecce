"""BEGIN, COMMIT and ROLLBACK without options, as prepared statements (statements.py)."""

from __future__ import annotations

from phantomdb.query._ext.prepared import RunCounter
from phantomdb.query.catalog.catalog import Catalog
from phantomdb.query.prepared.statements import Parameters, Prepared
from phantomdb.query.result import Result
from phantomdb.query.sessions.session import Session

_ACTIONS = {"BEGIN": Session.begin, "COMMIT": Session.commit, "ROLLBACK": Session.rollback}
TAGS = tuple(_ACTIONS)
_NO_CATALOG = Catalog()


class Control(Prepared):
    """Does what its tag says, under any catalog, and raises the errors of that. It declines where the frontend has more
    to say: a notice, or the tag of a failed transaction."""

    may_run_inline = False

    def __init__(self, tag: str, text: str) -> None:
        self.catalog, self.tag, self._counter = _NO_CATALOG, tag, RunCounter("sql", text, is_sampled=False)
        self._action, self._begins = _ACTIONS[tag], tag == "BEGIN"
        self._counter.is_part = True

    def run(self, session: Session, parameters: Parameters) -> Result | None:
        state = session.transaction_state
        if parameters or state.is_failed or session.call_stack.depth or (state.rows is None) != self._begins:
            return None
        began_s = self._counter.start_clock()
        self._action(session)
        self._counter.note(session, began_s, -1)
        return Result((), (), None, None, self.tag)
