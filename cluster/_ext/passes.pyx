"""The passes of a node's loop: wait, receive, take the turns that are due, send. ../node.py has everything else.

A commit in a group takes six passes on three nodes, each with caches that statements have just used.
"""
from libc.math cimport INFINITY, floor

from .turns cimport ReplicaTurns

from time import monotonic

cdef enum:
    IDLE_PASSES = 3                  # more passes than this between two ticks mean that the node is under load


cdef class NodePasses:
    cdef public object transport, _service, _work, _poller
    cdef public ReplicaTurns root
    cdef public dict replicas, _by_waker
    cdef public bint _is_ending
    cdef object group_message, request, root_message

    def __cinit__(self):
        self.group_message, self.request, self.root_message = self._frequent_messages

    def _run_passes(self, double tick_s):
        cdef ReplicaTurns replica
        cdef double now = monotonic(), next_tick = now, wakes_at = now, service_alarm = INFINITY
        cdef int passes = 0                                 # since the last tick
        cdef bint is_loaded = False                         # whether those before it were many
        cdef bint has_messages, is_tick, serves
        transport, waker, calls = self.transport, self._work.waker, self._work.calls
        poll, news, woken = self._poller.poll, transport.news.descriptors, waker.read_fd
        while not self._is_ending:
            has_messages, serves = transport.may_have_input, False
            for source, _ in poll(0.0 if has_messages else max(0.0, wakes_at - <double> monotonic())):
                if source == woken:
                    waker.rearm()
                    serves = True
                elif (replica := self._by_waker.get(source)) is not None:
                    replica.waker.rearm()
                    replica.is_due = True
                elif source in news:
                    next_tick = 0.0
                else:
                    has_messages = True
            while calls:
                calls.popleft()()
                serves = True
            now = monotonic()
            is_tick = now >= next_tick
            if has_messages or is_tick:                     # after a stall, read messages before timing out the leader
                serves |= self.receive()
            if is_tick:
                next_tick = (floor(<double> monotonic() / tick_s) + 1) * tick_s     # in step with groups' heartbeats
                self._tick()
            serves = serves or is_tick or now >= service_alarm
            if serves and self._service is not None:
                self._service.work()
            serves |= self.take_turns()
            if serves and self._service is not None:
                service_alarm = self._service.turn()
            passes += 1
            if is_tick:
                passes, is_loaded = 0, passes > IDLE_PASSES
            wakes_at = next_tick                            # under load it is cheaper to tick than to ask
            if not is_loaded and passes < IDLE_PASSES:
                wakes_at = max(next_tick, <double> self._due(next_tick - tick_s))
            wakes_at = min(wakes_at, service_alarm, self.next_turn())

    cdef double next_turn(self) except? -1:
        """Returns when a replica needs a turn: at once, if the service has just given it work."""
        cdef ReplicaTurns replica
        cdef double first = INFINITY
        for replica in self.replicas.values():
            first = min(first, 0.0 if replica.is_due and not replica.is_installing else replica.alarm)
        return first

    cdef bint receive(self) except -1:
        """Hands all messages to their recipients. Returns whether any was for the service."""
        cdef ReplicaTurns replica
        cdef bint has_requests = False
        for message in self.transport.receive():
            if type(message) is self.group_message:
                replica, message = self.replicas.get(message.group), message.message
                if replica is not None and replica.raft.replica == message.to:
                    replica.step(message)
            elif type(message) is self.request:
                if self._service is not None:
                    has_requests = True
                    self._service.receive(message.sender, message.body)
            elif isinstance(message, self.root_message):
                self.root.step(message)
            else:
                self._receive_rare(message)
        return has_requests

    def _turn(self):
        return self.take_turns()

    cdef bint take_turns(self) except -1:
        cdef ReplicaTurns replica
        cdef list turns = [], of_groups = []
        cdef double now = monotonic()
        cdef bint was_leading, concerns_service = False
        for replica in self.replicas.values():
            if (replica.is_due or replica.alarm <= now) and not replica.is_installing:
                turn = replica.turn()
                turns.append((replica, turn))
                if replica is not self.root:
                    for message in turn.messages:
                        of_groups.append(self.group_message(replica.group, message))
                elif turn.messages:
                    for lost in self.transport.send(turn.messages):
                        replica.raft.unreachable(lost)
        if of_groups:
            for dropped in self.transport.send_of_groups(of_groups):
                self.replicas[dropped.group].raft.unreachable(dropped.message.to)
        for replica, turn in turns:
            was_leading = replica.is_leading
            if replica.failure is not None and not replica.raft.leading:    # else it resigns in its next turn
                self._end_failed(replica, replica.failure)
            elif replica.sent(turn):
                self._tell_watchers(replica)
            concerns_service = concerns_service or was_leading or replica.is_leading or replica is self.root
        return concerns_service
