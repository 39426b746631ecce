"""Mistakes that implementations of Raft have made, each as a patch of ours: checkers have to find them."""

from __future__ import annotations

import inspect
import textwrap
from contextlib import AbstractContextManager
from typing import NamedTuple
from unittest import mock

from phantomdb.cluster.leader import Leader
from phantomdb.cluster.raft import Raft
from phantomdb.cluster.raft_state import RaftState
from phantomdb.cluster.rounds import Rounds


class Mutant(NamedTuple):
    owner: type
    method: str
    right: str  # stands in the method once
    wrong: str
    complaint: str  # what a checker says, as a pattern
    seed: int = 0  # the search begins here, where one finds it soon

    def patch(self) -> AbstractContextManager[object]:
        source = textwrap.dedent(inspect.getsource(getattr(self.owner, self.method)))
        assert source.count(self.right) == 1, f"{self.method} has changed: adapt the mutant"
        module, names = inspect.getmodule(self.owner), {}
        code = "from __future__ import annotations\n" + source.replace(self.right, self.wrong)
        exec(compile(code, f"<{self.method}>", "exec"), vars(module), names)
        return mock.patch.object(self.owner, self.method, names[self.method])


# Mistakes that take a rare chain of events stand as scripts in the other tests: figure 8 of the paper, a vote or a
# leader lease that a crash makes forgotten.
MUTANTS = {
    "votes twice in a term": Mutant(
        Raft, "_answer_vote_request", "self.vote in (0, candidate)", "True", "voted for|election safety", 43
    ),
    "votes for a shorter log": Mutant(Raft, "_is_up_to_date", "return", "return True or", "leader completeness", 48),
    "acknowledges before the sync": Mutant(
        Raft,
        "_append_entries",
        "self.term, last), promise=True)",
        "self.term, last))",
        "leader completeness|this log ends|has not recovered",
        317,
    ),
    "counts its own entries before the sync": Mutant(
        Leader, "_commit", "synced = self.log.synced", "synced = 1 << 60", "leader completeness|this log ends", 149
    ),
    "cuts what agrees": Mutant(
        Raft,
        "_append_entries",
        "min(last, max(self.committed, index.last_of(mark.term if mark else message.after_term) or 0))",
        "0",
        "which is committed|this log ends",
        2,
    ),
    "takes entries behind a gap": Mutant(
        Raft, "_append_entries", "not index.has(after, message.after_term)", "False", "log matching|this log ends", 76
    ),
    "takes commits back": Mutant(
        RaftState, "commit", "if index > self.committed", "if index != self.committed", "went back", 57
    ),
    "reads without asking a majority": Mutant(
        Rounds, "read", "self.needed if is_unleased else 0", "0", "not linearizable", 25
    ),
    "reads before its first entry is committed": Mutant(
        Leader, "_answer_reads", "raft.committed < self.first", "False", "not linearizable", 26
    ),
    "followers keep no leader lease": Mutant(
        Raft, "_answer_vote_request", "now < self._heard + self.settings.election_min_s", "False", "lease", 654
    ),
    "leases last too long": Mutant(
        Rounds, "extend_lease", "sent + self._lease_s", "sent + 3 * self._lease_s", "lease", 57
    ),
    "keeps the lease while handing over": Mutant(
        Leader, "_hand_over", "self.rounds.give_up_lease()", "pass", "lease", 372
    ),
    "changes voters in one step": Mutant(
        Leader, "change", "() if {*voters} == {*members.voters} else members.voters", "()", "joint majority", 76
    ),
    "changes members before the last change is committed": Mutant(
        Leader,
        "change",
        "members.outgoing or self.raft.committed < max(self.term_index.newest.index, self.first)",
        "False",
        "before the last one",
        43,
    ),
    "a replica that was put back votes by what is left": Mutant(
        Raft,
        "_answer_heartbeat",
        "max(self.vote_floor, (self.term, message.last))",
        "(0, 0)",
        "leader completeness|this log ends|which is committed",
        232,
    ),
    "a leader believes in what a replica has lost": Mutant(
        Leader, "went_back", "number > peer.reset_round", "False", "has not recovered|without end", 4
    ),
    "a removed leader goes on": Mutant(
        Leader, "turn", "raft.replica not in newest.members.voters", "False", "has not recovered", 105
    ),
}
