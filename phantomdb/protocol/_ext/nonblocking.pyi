import socket

def recv(connection: socket.socket, size: int) -> bytes:
    """As `connection.recv(size)` of a non-blocking socket without TLS, for at most 64 KiB."""

def send(connection: socket.socket, data: bytes | bytearray) -> int:
    """As `connection.send(data)` of a non-blocking socket without TLS."""
