"""A round of a server's loop (phantomdb/server/node/loop.py): it waits for events, and passes each to its peer.

To sleep and be woken costs more than a read by key, several times more in a virtual machine. So while the requests of a
single client follow each other closely, the loop asks again for a moment before it sleeps. Each time that this is in
vain, it sleeps at once for twice as many rounds. Among several clients it never does: requests that arrive while it
wakes share the next round, and asking would fill all its pauses with work.
"""
cimport cython

from select import POLLERR as _ERROR, POLLHUP as _HUNG_UP, POLLIN as _READABLE, POLLOUT as _WRITABLE
from time import perf_counter

cdef enum:
    ALONE_ROUNDS = 20                # with one active client, after which it counts as the only one

EAGER_S = 0.0001
PASSED_MAX = 255
cdef int INPUT = _READABLE | _HUNG_UP | _ERROR, OUTPUT = _WRITABLE


@cython.final
cdef class EagerPoll:
    cdef object ask, is_idle
    cdef int passed, to_pass

    def __init__(self, poller, is_idle):
        self.ask, self.is_idle = poller.poll, is_idle

    cpdef list poll(self, timeout_s):
        if self.to_pass:
            self.to_pass -= 1
            return self.ask(timeout_s)
        if not self.is_idle():
            return self.ask(timeout_s)
        if events := self.ask(0):    # which tells nothing of whether asking again pays
            return events
        until_s = perf_counter() + EAGER_S
        while perf_counter() < until_s:
            if events := self.ask(0):
                self.passed //= 2
                return events
        self.to_pass = self.passed = min(2 * self.passed + 1, PASSED_MAX)
        return self.ask(timeout_s)


cdef class Rounds:
    """The stub says what the fields mean."""

    cdef public dict _peers
    cdef public EagerPoll _eager_poll
    cdef public object _switch_interval
    cdef public object _keys_may_differ, _tasks, _poller, changes, brief_waits, across_nodes
    cdef public double _rests_until_s
    cdef int only, alone_count       # the only active descriptor, and for how many rounds

    def _round(self, timeout_s):
        cdef list events
        tasks, changes = self._tasks, self.changes
        if self._rests_until_s or self.brief_waits.queues:
            timeout_s = self._expire(timeout_s)
        if tasks or self._eager_poll is None or self.alone_count < ALONE_ROUNDS:
            events = self._poller.poll(0 if tasks else timeout_s)
        else:
            events = self._eager_poll.poll(timeout_s)
        if self._switch_interval.is_long:
            self._switch_interval.look()
        try:
            if events and self._keys_may_differ():
                self.admission.keys.look()                   # the fast path relies on it
            for number, event in events:
                self.take(number, event)
        finally:
            if changes.begun:
                changes.hand_over(self.alone_count >= ALONE_ROUNDS)
            if (across_nodes := self.across_nodes) is not None and across_nodes.has_work:
                across_nodes.hand_over()
        for _ in range(len(tasks)):                          # one that adds itself must not keep the sockets waiting
            tasks.popleft()()

    cdef int take(self, number, int event) except -1:
        if (peer := self._peers.get(number)) is None:
            self._take_event(number)
            return 0
        if <int> number == self.only:
            self.alone_count = min(self.alone_count + 1, <int> ALONE_ROUNDS)
        else:
            self.only, self.alone_count = number, 0
        try:
            if event & OUTPUT:
                peer.flush()
            if event & INPUT and not ((<Answering> peer).take_input() if isinstance(peer, Answering) else peer.read()):
                self._drop(peer)
        except Exception as error:                           # it ends one connection
            self._note_failure(self._peers.get(number, peer), error)
        return 0
