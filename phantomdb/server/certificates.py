"""The server's TLS certificate. A replaced certificate is used for new connections.

certificate.pem, key.pem --changed--> loaded for a test --valid, and matching--> used from now on
                                                       '-> otherwise a warning, and the old one stays
"""

from __future__ import annotations

import logging
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from weakref import WeakKeyDictionary

from phantomdb.core.errors import InvalidArgument
from phantomdb.server.channel_binding import end_point

LOOK_S = 1.0
log = logging.getLogger("phantomdb.server")

_bindings: WeakKeyDictionary[ssl.SSLContext, bytes] = WeakKeyDictionary()
_loading = threading.Lock()


def _load(tls: ssl.SSLContext, certificate: Path, key: Path | None, password: Callable[[], str] | None = None) -> None:
    with _loading:
        tls.load_cert_chain(certificate, key, password)
        _bindings[tls] = end_point(certificate.read_bytes())


@contextmanager
def shown_certificate(tls: ssl.SSLContext) -> Iterator[bytes]:
    """Yields the channel binding of the connections that are wrapped inside the block; empty if there is none."""
    with _loading:
        yield _bindings.get(tls, b"")


def tls_context(certificate: Path | None, key: Path | None) -> ssl.SSLContext | None:
    """Returns the TLS settings of a listener; None without a certificate. The certificate's file may hold the key, too.
    Raises OSError if a file cannot be read, and InvalidArgument."""
    if certificate is None:
        if key is not None:
            raise InvalidArgument("--certificate-key needs --certificate")
        return None
    for file in filter(None, (certificate, key)):
        file.read_bytes()  # unlike OpenSSL's error, this one names the file

    def password() -> str:
        raise InvalidArgument(f"{key or certificate} is encrypted; the server cannot ask for its password")

    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.set_alpn_protocols(["postgresql"])  # for sslnegotiation=direct; a client that asks for others gets no answer
    try:
        _load(tls, certificate, key, password)
    except ssl.SSLError as error:
        raise InvalidArgument(
            f"{certificate} and {key or 'the key in it'} are not a certificate and its key in PEM: "
            f"{error.reason or error}"
        ) from None
    return tls


@contextmanager
def renewing(tls: ssl.SSLContext, certificate: Path, key: Path | None) -> Iterator[None]:
    """Reloads the certificate when its files change; checks every second."""
    has_ended = threading.Event()

    def state() -> list[int]:
        try:
            return [file.stat().st_mtime_ns for file in (certificate, key) if file is not None]
        except OSError:  # it is being replaced
            return []

    def look() -> None:
        loaded = state()
        while not has_ended.wait(LOOK_S):
            if (now := state()) in (loaded, []):
                continue
            loaded = now
            try:
                tls_context(certificate, key)
                _load(tls, certificate, key)
                log.info("certificate", extra={"facts": {"file": str(certificate), "is": "shown from now on"}})
            except (OSError, InvalidArgument) as error:  # the next change may complete it
                log.warning("certificate", extra={"facts": {"is": "refused; the old one stays", "reason": str(error)}})

    thread = threading.Thread(target=look, name="phantomdb-certificate", daemon=True)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()
