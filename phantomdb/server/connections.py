"""Closes connections that send a request's head too slowly or without end, or that do not read their answers. uvicorn
only limits the time between two requests.
"""
from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

if TYPE_CHECKING:
    Protocol = Any
else:
    Protocol = HttpToolsProtocol

HEAD_TIMEOUT_S = 10.0
HEAD_BYTES_MAX = 64 << 10
READ_TIMEOUT_S = 30.0                    # for a client to read what is buffered: 64 KiB or a piece of a stream


class TimedHttpProtocol(Protocol):        # type: ignore[misc]
    """uvicorn's HTTP protocol with two timers."""

    head_timeout_s, read_timeout_s = HEAD_TIMEOUT_S, READ_TIMEOUT_S

    def connection_made(self, transport: asyncio.Transport) -> None:
        super().connection_made(transport)
        self._head_bytes = 0                                 # of a request whose head has not ended
        self._is_in_body = False
        self._head_timer: asyncio.TimerHandle | None = self._timer(self.head_timeout_s)
        self._read_timer: asyncio.TimerHandle | None = None

    def _timer(self, duration_s: float) -> asyncio.TimerHandle:
        return asyncio.get_running_loop().call_later(duration_s, self.transport.abort)

    def data_received(self, data: bytes) -> None:
        self._has_moved = False                              # whether a head or a body has ended
        super().data_received(data)
        is_in_head = not (self._is_in_body or self._has_moved)
        self._head_bytes = self._head_bytes + len(data) if is_in_head else 0
        if not is_in_head:
            self._stop_head_timer()
        elif self._head_bytes > HEAD_BYTES_MAX:
            self.transport.abort()
        elif self._head_timer is None:
            self._head_timer = self._timer(self.head_timeout_s)

    def on_headers_complete(self) -> None:
        self._is_in_body = self._has_moved = True
        super().on_headers_complete()

    def on_message_complete(self) -> None:
        self._is_in_body, self._has_moved = False, True
        super().on_message_complete()

    def _stop_head_timer(self) -> None:
        if self._head_timer is not None:
            self._head_timer.cancel()
            self._head_timer = None

    def pause_writing(self) -> None:
        super().pause_writing()
        self._read_timer = self._timer(self.read_timeout_s)

    def resume_writing(self) -> None:
        super().resume_writing()
        if self._read_timer is not None:
            self._read_timer.cancel()
            self._read_timer = None

    def shutdown(self) -> None:
        """Event streams never end by themselves, so close them at shutdown; their clients reconnect."""
        if self.scope is not None and self.scope.get("state", {}).get("is_endless"):
            self.transport.close()
        else:
            super().shutdown()

    def connection_lost(self, error: Exception | None) -> None:
        self._stop_head_timer()
        super().connection_lost(error)
        self.resume_writing()
