"""Reads and writes the frames of each commit. ../transport.py has their format, and everything else."""
from libc.stdint cimport uint8_t, uint32_t

from msgspec import DecodeError

cdef enum:
    SENDER_BYTES = 4


def decode_request(kind, body):
    cdef bytes sender = bytes(body[:SENDER_BYTES])
    cdef const uint8_t *p = sender
    if len(sender) < SENDER_BYTES:
        raise ValueError("a request has no sender")
    return [kind(<uint32_t> p[3] << 24 | p[2] << 16 | p[1] << 8 | p[0], memoryview(body)[SENDER_BYTES:])]


cdef class Framing:
    cdef public bytes _head
    cdef public dict _links, _decoders
    cdef public frozenset _naming_their_node
    cdef public bint may_have_input
    cdef public Py_ssize_t refused

    def _send_control(self, node, bytes kind not None, bytes body not None):
        link = self._links.get(node)
        return link is not None and link.control.send(self._head + kind + body)

    def _receive(self, socket, int frames_max):
        cdef list messages = []
        self.may_have_input = True
        for _ in range(frames_max):
            if (parts := receive(socket)) is None:
                self.may_have_input = False
                break
            try:
                messages += self.read(parts[0], parts[1])
            except (DecodeError, ValueError):
                self.refused += 1
        return messages

    cdef list read(self, bytes connection, bytes frame):
        cdef Py_ssize_t kind_at = len(self._head)
        if not frame.startswith(self._head):
            raise ValueError("of another cluster or version")
        kind, body = frame[kind_at:kind_at + 1], memoryview(frame)[kind_at + 1:]
        if (decode := self._decoders.get(kind)) is None:
            return list(self._read_piece(connection, kind, body))
        cdef list messages = decode(body)
        if messages and type(messages[0]) in self._naming_their_node:
            if (link := self._links.get(messages[0].sender)) is not None:
                link.inbound = connection
        return messages
