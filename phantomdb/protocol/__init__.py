"""What clients and servers share: the protocol of docs/reference/protocol.md.

calls.py       the calls and their arguments, against which the server checks each message
answers.py     the answers to calls, with named fields, and the state of a session
values.py      values as bytes (MessagePack)
types.py       types of columns in messages
errors.py      errors as messages
frames.py      ZeroMQ's greeting and commands
curve.py       ZeroMQ's encryption
sockets.py     socket options and addresses
link.py        a blocking socket that sends calls and reads answers
servers.py     what a URL says, and which of several servers to try
questions.py   what nodes and administrators ask a node of a cluster
_ext/          frames, MessagePack and the server's fast path, in Cython
"""
