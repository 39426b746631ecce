"""Follows where the heads of HTTP requests begin and end in a connection's bytes, before uvicorn reads them.

It also declines offers of other protocols than WebSockets. Java's client and curl offer "h2c" with ordinary requests,
and httptools stops after the head of any request with an Upgrade header: uvicorn would lose the body.
"""

from __future__ import annotations

import re

import httptools

_OFFER = re.compile(rb"^upgrade:", re.IGNORECASE | re.MULTILINE)
_DECLINED_OFFER = b"x-offer:"  # of the same length


class RequestHeads:
    def __init__(self) -> None:
        self.count = 0  # of complete heads
        self.pending_bytes = 0  # that have come since a head or a body ended, and are no body
        self._parser: httptools.HttpRequestParser | None = httptools.HttpRequestParser(self)
        self._headers: list[tuple[bytes, bytes]] = []
        self._held = b""  # the end of an unfinished head, in which an offer may have to be declined
        self._is_in_head = self.is_in_body = self._has_ended_part = False

    def pass_on(self, data: bytes) -> bytes:
        """Read what has arrived, and return what uvicorn gets now."""
        if self._parser is None:
            return b""
        self._has_ended_part = False
        arrived_bytes = len(data)
        data, self._held = self._parse(self._parser, self._held + data, len(self._held)), b""
        is_pending = not (self.is_in_body or self._has_ended_part)
        self.pending_bytes = self.pending_bytes + arrived_bytes if is_pending else 0
        if self._is_in_head and self._parser is not None:
            offer = _OFFER.search(data)
            cut = offer.start() if offer else data.rfind(b"\n") + 1
            data, self._held = data[:cut], data[cut:]
        return data

    def _parse(self, parser: httptools.HttpRequestParser, data: bytes, start: int) -> bytes:
        """Parse the data from `start` on; return them with their offers declined."""
        while True:
            try:
                parser.feed_data(data[start:])
            except httptools.HttpParserError:  # uvicorn answers 400, or has ignored what follows a last request
                self._parser = None
            except httptools.HttpParserUpgrade as upgrade:
                start += upgrade.args[0]
                offers = [value.strip().lower() for name, value in self._headers if name.lower() == b"upgrade"]
                if offers and offers[-1] != b"websocket":
                    data = _declined(data[:start], len(offers)) + data[start:]
                    parser = self._parser = self._parser_without_offer(parser.get_http_version())
                    continue
                if start < len(data):  # uvicorn drops the rest, too
                    return data[:start]
            return data

    def _parser_without_offer(self, version: str) -> httptools.HttpRequestParser:
        """A parser that has read the present head once more without its offer, and so expects its body."""
        lines = [b"%s: %s" % (name, value) for name, value in self._headers if name.lower() != b"upgrade"]
        parser = httptools.HttpRequestParser(self)
        self.count -= 1
        parser.feed_data(b"\r\n".join([b"POST / HTTP/%s" % version.encode(), *lines, b"", b""]))
        return parser

    # ---- httptools calls these -------------------------------------------------------------------

    def on_message_begin(self) -> None:
        self._headers, self._is_in_head = [], True

    def on_header(self, name: bytes, value: bytes) -> None:
        if self._is_in_head:  # not a trailer
            self._headers.append((name, value))

    def on_headers_complete(self) -> None:
        self.count += 1
        self._is_in_head, self.is_in_body, self._has_ended_part = False, True, True

    def on_message_complete(self) -> None:
        self.is_in_body, self._has_ended_part = False, True


def _declined(data: bytes, count: int) -> bytes:
    """The data with their last `count` Upgrade headers renamed."""
    changed = bytearray(data)
    for offer in list(_OFFER.finditer(data))[-count:]:
        changed[offer.start() : offer.end()] = _DECLINED_OFFER
    return bytes(changed)
