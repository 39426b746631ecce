"""Sending and receiving on pyzmq's sockets, without waiting and without giving up the GIL. All raise zmq.ZMQError.

Once receive() has returned None or is_readable() False, the socket's descriptor becomes readable at the next message.
Any other use of the socket may take that signal away."""

import zmq

def send(socket: zmq.Socket[bytes], frame: bytes) -> bool:
    """Queues a frame. False: it was dropped, because there is no connection or the queue is full."""

def receive(socket: zmq.Socket[bytes]) -> tuple[bytes, bytes] | None:
    """The first and the last part of the next message, which may be the same; None if no message waits."""

def is_readable(socket: zmq.Socket[bytes]) -> bool:
    """Whether a message waits."""
