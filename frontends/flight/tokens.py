"""The header "authorization", which carries a key and, for ADBC's driver, the state of its connection.

    Bearer KEY;transaction=HEX;connection=HEX

ADBC's driver names no transaction in an ingestion, keeps statements that it has prepared in an earlier transaction,
and closes a connection without a rollback. But each of its connections adopts the token of an answer, so the token can
say what the call does not.

The driver always adopts the token of GetFlightInfo, which it calls when it connects, and which names the connection. It
sometimes misses the token of an action. So the server remembers the transaction of each connection, and believes the
token's only where it has no record, as after a restart.
"""

from __future__ import annotations

import base64
import secrets
from collections.abc import Mapping

from msgspec import Struct

from phantomdb.core.errors import InvalidArgument
from phantomdb.query.support.bounded import Bounded

NAME_BYTES = 16  # of a transaction, a result or a connection
CONNECTIONS_REMEMBERED = 100_000
_NO_KEY = "none"  # in the token of a client that has sent none
_TRANSACTION = ";transaction="
_CONNECTION = ";connection="


def key_of(headers: Mapping[str, str]) -> str:
    """A bearer token, or the password of a login. Credentials without either give a text that is no key, so that they
    are refused and do not pass for none."""
    scheme, _, value = headers.get("authorization", "").partition(_TRANSACTION)[0].partition(" ")
    if scheme.lower() != "basic":
        return "" if value.strip() == _NO_KEY else value.strip() or scheme
    try:
        return base64.b64decode(f"{value}==").decode().partition(":")[2] or scheme  # Go leaves the padding out
    except ValueError:
        return scheme


class Token(Struct, frozen=True):
    key: str
    transaction: bytes = b""
    connection: bytes = b""

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> Token:
        """Raises InvalidArgument if the names in the token are malformed."""
        transaction, _, connection = headers.get("authorization", "").partition(_TRANSACTION)[2].partition(_CONNECTION)
        try:
            token = cls(key_of(headers), bytes.fromhex(transaction), bytes.fromhex(connection))
        except ValueError:
            raise InvalidArgument("the token names no transaction") from None
        if len(token.connection) not in (0, NAME_BYTES):
            raise InvalidArgument("the token names no connection")
        return token

    @property
    def header(self) -> str:
        key = self.key if self.key and self.key.isascii() and self.key.isprintable() else _NO_KEY
        if not self.connection:
            return f"Bearer {key}"
        return f"Bearer {key}{_TRANSACTION}{self.transaction.hex()}{_CONNECTION}{self.connection.hex()}"


class Connections:
    """The transaction that each connection of ADBC's driver is in. Thread-safe."""

    def __init__(self) -> None:
        self._transactions: Bounded[bytes, bytes] = Bounded(CONNECTIONS_REMEMBERED)

    def record(self, token: Token, transaction: bytes) -> Token:
        """Notes that the token's connection is in `transaction` now, or in none, and returns its next token."""
        connection = token.connection or secrets.token_bytes(NAME_BYTES)
        self._transactions.put(connection, transaction)
        return Token(token.key, transaction, connection)

    def transaction_of(self, token: Token, named: bytes) -> bytes:
        """The transaction in which a call runs that has `token`, and whose message has `named` as its transaction."""
        return self._transactions.get(token.connection, token.transaction or named)
