"""A pooled session: it serves one borrower after the other, and each finds it as it was when it was new."""

from __future__ import annotations

from phantomdb.embedded.sessions import ProgramSession
from phantomdb.query.roles import CLAIMS


class PooledSession(ProgramSession):
    """A pool calls start() on a new one, and reset() after each borrower."""

    def start(self, claims: str | None) -> None:
        """`claims`: those of its first borrower, if its borrowers are the users of an application."""
        self._log_in(claims)
        self._login, self._new_settings = self.identity.login, self.settings.snapshot()

    def replace_claims(self, claims: str) -> None:
        """Gives the session to another user of its role, after reset()."""
        if claims != self.settings.values[CLAIMS]:
            self.settings.values[CLAIMS] = self._new_settings.values[CLAIMS] = claims
            self.identity.policy_values = {}

    def reset(self) -> bool:
        """Ends all that the borrower has left. False: the session has state that only close() ends.

        A frontend without a method reset() is started anew at its next use."""
        backend, identity, state = self.backend, self.identity, self.transaction_state
        if self.has_escaped or self.savepoint_guards:
            return False
        if self.temporary.are_used or backend.listener or identity.login != self._login:
            return False
        if state.transaction is not None:
            if not state.is_owned:
                return False
            self.rollback()
        self.advisory_holder.release_all()
        if identity.definer is not None or self.settings.snapshot() != self._new_settings:
            identity.definer = None
            self.settings.restore(self._new_settings)
        self.cursors, self.sequence_values = {}, {}
        self.commits = self.configuration = backend.last = backend.fast_text = None
        backend.query_text, backend.is_terminated, self.needs_receipt = "", False, False
        self.notices.clear()
        for name, language in self._frontends.copy().items():
            if (reset := getattr(language, "reset", None)) is None:
                del self._frontends[name]
            else:
                reset()
        return True
