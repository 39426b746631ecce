"""The errors that only a client meets."""

from phantomdb.core.errors import TransactionLost
from phantomdb.protocol.errors import (
    AnswerLost,
    CommitUnknown,
    ConnectionLost,
    FileLost,
    NodeRemoved,
    NotLeader,
    NotSendable,
    NumberTaken,
    Overloaded,
    Unauthorized,
    described,
    error_of,
)

__all__ = [
    "AnswerLost",
    "CommitUnknown",
    "ConnectionLost",
    "FileLost",
    "NodeRemoved",
    "NotLeader",
    "NotSendable",
    "NumberTaken",
    "Overloaded",
    "TransactionLost",
    "Unauthorized",
    "described",
    "error_of",
]
