"""One connection: frames to calls, calls to answers.

As soon as the client is gone, for whatever reason, its session is rolled back and its locks are released.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core.errors import CommitUnknown, CorruptionError, InvalidArgument, LimitExceeded
from phantomdb.protocol import frames
from phantomdb.protocol._ext import Frames
from phantomdb.protocol.answers import MESSAGE_BYTES_MAX, Failure, Message, Wire
from phantomdb.protocol.errors import NotSendable, described
from phantomdb.protocol.values import codec, packed, unpacked
from phantomdb.query.prepared.fallbacks import AT_ONCE_ERRORS
from phantomdb.server._ext import STRANGER_BYTES_MAX, UNREAD_BYTES, FastAnswers, PeerFields
from phantomdb.server.admission.client import Client
from phantomdb.server.node import gate, unreadable
from phantomdb.server.node.call_jobs import job_for
from phantomdb.server.node.calls import Calls
from phantomdb.server.node.dispatcher import Dispatcher
from phantomdb.server.node.heartbeats import Heartbeats

if TYPE_CHECKING:
    import socket

    from phantomdb.core._ext.storage.transactions import TransactionCore
    from phantomdb.core.storage.transactions import KeyTransaction
    from phantomdb.protocol import curve
    from phantomdb.server.admission.client import Origin
    from phantomdb.server.node.server_state import ServerState

SEAL_BYTES = 64  # that encryption adds to a message, at most
WAITING_MAX = 10_000  # calls that a client may send without waiting for answers
WAITING_BYTES = 64 << 20  # of such calls; beyond it reading pauses until half of them have run


class Peer(PeerFields):
    """Methods are for the loop's thread unless they say otherwise."""

    def __init__(self, server: ServerState, connection: socket.socket, origin: Origin) -> None:
        super().__init__(server, connection)
        self.client = Client(server.admission, server.admission.programs, "phantomdb", origin, self.hang_up)
        self._frames = Frames(STRANGER_BYTES_MAX)
        self.message_bytes_max = STRANGER_BYTES_MAX
        self._is_greeted = False
        self._heartbeats = Heartbeats(server, self, self._frames)
        # The mutex guards what is below, too.
        self._waiting: deque[Message] = deque()
        self.fast = FastAnswers(
            self._frames,
            codec,
            connection.fileno(),
            self._mutex,
            self._unsent,
            self._waiting,
            self._put,
            server.admission.keys,
            (*AT_ONCE_ERRORS, NotSendable),
            _failure,
            self._commit_change,
        )
        self.dispatcher = Dispatcher(server, self, self.client)
        self.fast.is_current = None if server.database.store.replica is None else self.dispatcher.is_current
        self._held: Wire = ()  # the answer to the call whose commit has begun inline
        self._after_commit: Callable[[], object] | None = None  # see await_commit()
        self._handshake: curve.Server | None = None  # of an encrypted connection
        self._channel: curve.Channel | None = None
        self._sealing = threading.Lock()  # messages must be sent in the order they were sealed
        self.calls = Calls(server, self)
        self._running: object = None  # number of the call that a thread works on
        self._cancelled: list[object] = []  # numbers of waiting calls that were cancelled
        self._sizes: deque[int] = deque()  # sizes of the waiting calls, and their sum
        self._waiting_bytes = 0
        self._is_stalled = False  # waiting for the client to read its answers
        self.send_bytes(frames.greeting(is_server=True)[: frames.VERSION_BYTES])  # ZeroMQ's own library waits for it

    # ---------------------------------------------------------------- reading

    def receive(self, data: bytes) -> None:
        """Takes bytes of the client. After CorruptionError or LimitExceeded the connection must be closed."""
        self._frames.feed(data)
        if not self._is_greeted:
            greeting = self._frames.take(frames.GREETING_BYTES)
            if greeting is None:
                return
            self._greet(frames.mechanism_of(greeting))
            self._heartbeats.are_known = frames.knows_heartbeats(greeting)
        while self._has_skipped():
            if self._take_frames():
                break
            self._oversized = unreadable.Oversized(self._frames)

    def _take_frames(self) -> bool:
        """Handles the whole frames that have arrived. False: the next one is too large."""
        bodies = self._frames.bodies()
        while True:
            try:
                is_command, body = next(bodies)
            except StopIteration:
                return True
            except LimitExceeded:
                return False
            if self._handshake is not None:
                is_command, body = self._decrypted(self._handshake, body)
            if is_command:
                self._take_command(body)
            elif len(body) > self.message_bytes_max:
                self._called(unreadable.call_for(body, unreadable.too_large(len(body), self.message_bytes_max)), 0)
            elif self._handshake is None or not self._is_answered(body):
                call = _call_of(body)
                if not self._waits_inline(call, body):
                    self._called(call, len(body))

    def _take_command(self, body: bytes) -> None:
        """Raises CorruptionError. Other commands than these ask for nothing."""
        if body.startswith(frames.PING):
            self._heartbeats.answer(body)
        elif body.startswith(frames.READY):
            frames.check_properties(body[len(frames.READY) :], b"ROUTER")

    def _has_skipped(self) -> bool:
        """Whether no message that is too large is still arriving. Raises LimitExceeded if it is encrypted: its number
        cannot be read then, so its client would wait for ever."""
        oversized = self._oversized
        if oversized is None:
            return True
        if not oversized.skip():
            return False
        self._oversized, error = None, unreadable.too_large(oversized.size, self.message_bytes_max)
        if self._handshake is None:
            self._called(unreadable.call_for(oversized.head, error), 0)
            return True
        if self._channel is not None:
            self._send_sealed(packed([None, *_failure(error)]))
        raise error

    def _is_answered(self, body: bytes) -> bool:
        """Answer a call of an encrypted connection by the fast path; return whether that was possible."""
        with self._mutex:
            answer = self.fast.answer_message(body) if self.fast.may_answer else None
        if answer:
            self._send_sealed(answer)
        return answer is not None

    def _waits_inline(self, call: Message, body: bytes) -> bool:
        """Lets a call wait for a row or a grant instead of taking a thread; returns whether it does."""
        with self._mutex:
            if not (self.fast.may_answer and self.calls.is_brief(call) and self.dispatcher.wait(body)):
                return False
            self.fast.is_busy = True
            self._begin(call)
        return True

    def _greet(self, mechanism: bytes) -> None:
        """Raises CorruptionError if this mechanism is not accepted, after telling the client which one is."""
        accepted = gate.mechanism(mechanism, self._server.secret, is_remote=self.client.origin.is_remote)
        self.send_bytes(frames.greeting(accepted, is_server=True)[frames.VERSION_BYTES :])
        if accepted != mechanism:
            raise CorruptionError(f"this server requires the mechanism {accepted.decode()}")
        self._is_greeted = True
        if mechanism == b"NULL":
            self.send_bytes(frames.ready(b"ROUTER"))
        else:
            from phantomdb.protocol import curve

            assert self._server.secret is not None
            self._handshake = curve.Server(self._server.secret)

    def _decrypted(self, handshake: curve.Server, body: bytes) -> tuple[bool, bytes]:
        """Decrypts a frame, and returns (is_command, body) as Frames does. Raises CorruptionError."""
        if self._channel is None:
            try:
                self.send_bytes(handshake.answer(body))
            except CorruptionError:
                self.send_bytes(handshake.refusal())
                raise
            self._channel, self.fast.is_sealed = handshake.channel, True
            return True, b""
        return self._channel.opened(body)

    def send_command(self, body: bytes) -> None:
        if self._channel is None:
            self.send_bytes(frames.command(body))
        else:
            self._send_sealed(body, is_command=True)

    def _send_sealed(self, body: bytes, *, is_command: bool = False) -> None:
        assert self._channel is not None
        with self._sealing:
            self.send_bytes(self._channel.sealed(body, is_command=is_command))

    def _framed(self, message: bytes) -> bytes:
        return frames.message(message) if self._channel is None else self._channel.sealed(message)

    def admit(self) -> None:
        """Called from any thread once the client has identified itself; it may now send larger messages."""
        self.message_bytes_max = self.client.limits.message_bytes or MESSAGE_BYTES_MAX
        # An encrypted message shows its number only if it is read whole.
        self._frames.limit = (
            self.message_bytes_max
            if self._handshake is None
            else SEAL_BYTES + max(self.message_bytes_max, MESSAGE_BYTES_MAX)
        )
        if self.client.caller is None:
            self._server.tolerate(self.connection)
        else:
            self._server.admit(self.connection)

    def count_fast_calls(self) -> None:
        """Reports the calls that were answered without a thread to the client's counters. Any thread may call this."""
        with self._mutex:
            count, self.fast.count = self.fast.count, 0
        if count:
            self.client.note_fast_calls(count)

    def _called(self, call: Message, size: int) -> None:
        if call[1] == "cancel":
            with self._mutex:
                if self.fast.is_busy and call[2:] == [self._running]:
                    self.calls.interrupt()
                    self._server.soon(self.dispatcher.take_thread)
                elif any(call[2:] == waiting[:1] for waiting in self._waiting) and call[2] not in self._cancelled:
                    self._cancelled.append(call[2])
            return
        with self._mutex:
            if self.fast.is_busy or len(self._unsent) > UNREAD_BYTES:
                if len(self._waiting) >= WAITING_MAX:
                    raise LimitExceeded(f"{WAITING_MAX} calls wait")
                self._is_stalled = self._is_stalled or not self.fast.is_busy
                self.fast.is_busy = True
                self._waiting.append(call)
                self._sizes.append(size)
                self._waiting_bytes += size
                if self._waiting_bytes > WAITING_BYTES and not self.is_paused:
                    self._set_paused(True)
                    self._heartbeats.set_timer()
                return
            self.fast.is_busy = True
            self._begin(call)
        self._start(call)

    def _start(self, call: Message) -> None:
        if (job := job_for(self._server, self, call)) is None:
            self._server.submit(self._work, call)
        else:
            self._server.serial.submit(job)

    def between_calls(self, task: Callable[[], object]) -> None:
        """Has a thread run `task` as if it were the next call, and sends no answer. Any thread may call this."""

        def add() -> None:
            if not self._is_gone:
                self.dispatcher.take_thread()
                self._called([None, task], 0)

        self._server.soon(add)

    def _begin(self, call: Message) -> None:
        """Marks the call as running, so that it can be interrupted from here on. The caller holds the mutex."""
        self._running = call[0]
        self.calls.expect()
        if call[0] in self._cancelled:
            self._cancelled.remove(call[0])
            self.calls.interrupt()

    def _next(self) -> Message | None:
        """Under the mutex: begin the next waiting call and return it. None: the client has to read first."""
        self._is_stalled = len(self._unsent) > UNREAD_BYTES
        if self._is_stalled:
            return None
        call = self._waiting.popleft()
        self._waiting_bytes -= self._sizes.popleft()
        if self.is_paused and self._waiting_bytes <= WAITING_BYTES // 2:
            self._set_paused(False)
        self._begin(call)
        return call

    def flush(self) -> None:
        super().flush()
        call = None
        with self._mutex:
            if self._is_stalled and len(self._unsent) <= UNREAD_BYTES // 2:
                call = self._next()
        if call is not None:
            self._server.submit(self._work, call)

    # ---------------------------------------------------------------- the Line of dispatcher.py

    def is_brief(self, request: bytes) -> bool:
        return self.calls.is_brief(_call_of(request))

    def run_inline(self, request: bytes) -> bool:
        with self._mutex:
            is_settled = not self._is_gone and self.fast.generation_checked == self._server.admission.keys.generation
            answer = self.fast.answer_message(request) if is_settled else None
        if answer:
            self._finish(answer)
        return answer is not None

    def run_in_thread(self, request: bytes) -> None:
        self._start(_call_of(request))

    def _commit_change(self, transaction: KeyTransaction | TransactionCore) -> bool:
        """Begins the commit of an inline call's own transaction, with its receipt. False: it is rolled back."""
        fast = self.fast
        answer = self._held = fast.held.wire()
        try:
            if (receipts := self.calls.receipts) is not None:
                receipts.add(fast.call[0], transaction, answer)
        except BaseException:
            transaction.rollback()
            raise
        if has_begun := self.dispatcher.commit_change(transaction):
            fast.is_busy = fast.awaits_commit = True
        return has_begun

    def prepare_commit(self, transaction: KeyTransaction) -> bool:
        if not self.calls.is_local:
            return False
        if (receipts := self.calls.receipts) is not None:  # no answer: a client asks for the outcome of a commit
            receipts.add(self.fast.call[0], transaction, None)
        return True

    def await_commit(self, done: Callable[[], object]) -> None:
        """The caller holds the mutex."""
        self._after_commit, self.fast.is_busy, self.fast.awaits_commit = done, True, True

    def answer_commit(self, error: Exception | None) -> None:
        fast, number, done, self._after_commit = self.fast, self.fast.call[0], self._after_commit, None
        try:
            if done is not None:
                done()
                self._held = fast.held.wire()
            if error is None:
                if not fast.finish(number, self._held):
                    self._finish(self._message([number, *self._held]))
                return
            if isinstance(error, CommitUnknown) and self.calls.receipts and not self.calls.is_local:
                self.calls.end_unless_it_holds_state()
            self._finish(self._message([number, *self.calls.failed(error)]))
        except Exception:  # noqa: BLE001 - as in NodeServer: keep serving the others
            self.hang_up()

    note_outcome = answer_commit

    def commit_again(self) -> None:
        with self._mutex:
            self._begin(self.fast.call)
        self._server.submit(self._work, self.fast.call)

    # ---------------------------------------------------------------- answers

    def _finish(self, message: bytes) -> None:
        """Sends the answer to a call that has waited. Any thread may call this."""
        fast, call, is_gone = self.fast, None, False
        with self._sealing, self._mutex:
            is_last = not self._waiting or self._is_gone
            if is_last:
                is_gone, fast.is_busy = self._is_gone, False
            self._put(self._framed(message))
            if not is_last:
                call = self._next()
        if call is not None:
            self._server.submit(self._work, call)
        elif is_gone:
            self._server.submit(self.calls.close)

    def _work(self, first: Message) -> None:
        """In a thread of the pool: run this call and those that arrive meanwhile."""
        call: Message | None = first
        while call is not None:
            call = self._conclude(self._message(self.answer(call)) if type(call[1]) is str else self._run_task(call[1]))

    def go_on(self, answer: Message) -> None:
        """Sends the answer of a call that has run in turn. Any thread may call this."""
        if (following := self._conclude(self._message(answer))) is not None:
            self._server.submit(self._work, following)

    def _conclude(self, message: bytes) -> Message | None:
        """Sends the answer of a call that has run in a thread. Returns the next call, which has begun."""
        with self._sealing, self._mutex:
            is_last, is_gone = not self._waiting or self._is_gone, self._is_gone
            if is_last:  # first: the next call may come before _put() returns
                self.calls.after_call()
                self.fast.is_busy, self._running = False, None
            if message:
                self._put(self._framed(message))
            call = None if is_last else self._next()
        if is_gone:
            self._server.submit(self.calls.close)
        return call

    def _run_task(self, task: Callable[[], object]) -> bytes:
        try:
            task()
        except Exception:  # noqa: BLE001 - closing the session frees all that it has
            self.hang_up()
        return b""

    def answer(self, call: Message) -> Message:
        try:
            return [call[0], *self.calls.run(call[1], call[2:], call[0])]
        except BaseException as error:  # noqa: BLE001 - the client gets it
            return [call[0], *self.calls.failed(error)]

    @staticmethod
    def _message(answer: Message) -> bytes:
        try:
            data = packed(answer)
        except Exception as error:  # noqa: BLE001 - the client must get an answer, and later ones wait for it
            data = packed([answer[0], *_failure(error)])
        return data

    # ---------------------------------------------------------------- the end

    def leave(self) -> None:
        """The client is gone."""
        with self._mutex:
            self._is_gone, self.fast.handle = True, -1  # another connection may get its number
            self._waiting.clear()
            is_busy = self.fast.is_busy and not self._is_stalled
            if is_busy:
                self.calls.interrupt()
        self.dispatcher.take_thread()
        self._heartbeats.close()
        self.connection.close()
        self.count_fast_calls()
        self.client.close()
        if not is_busy:
            self._server.submit(self.calls.close)


def _failure(error: Exception) -> Wire:
    return Failure(described(error)).wire()


def _call_of(body: bytes) -> Message:
    try:
        call = unpacked(body)
    except (CorruptionError, LimitExceeded) as error:
        return unreadable.call_for(body, InvalidArgument(f"this call cannot be read: {error}"))
    if not isinstance(call, list) or len(call) < 2 or not isinstance(call[1], str):
        return unreadable.call_for(body, InvalidArgument("a call is a list: number, name, arguments"))
    return call
