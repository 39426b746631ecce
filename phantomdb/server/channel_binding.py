"""The channel binding tls-server-end-point (RFC 5929): the hash of the server's certificate, which a login by
SCRAM-SHA-256-PLUS signs. A man in the middle shows another certificate, so he cannot pass such a login on."""

from __future__ import annotations

import hashlib
import re
import ssl

# The hash is that of the certificate's signature, but at least SHA-256. By the algorithm's identifier in DER:
_RSA, _ECDSA = "2a864886f70d0101", "2a8648ce3d04"
_HASHES = {
    **dict.fromkeys((f"{_RSA}04", f"{_RSA}05", f"{_RSA}0b", f"{_ECDSA}01", f"{_ECDSA}0302"), "sha256"),
    **dict.fromkeys((f"{_RSA}0c", f"{_ECDSA}0303"), "sha384"),
    **dict.fromkeys((f"{_RSA}0d", f"{_ECDSA}0304"), "sha512"),
}
_PEM = re.compile(rb"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


def _element(data: bytes) -> tuple[bytes, bytes]:
    """Returns the content of the first element of DER, and what follows it."""
    start = 2 + (data[1] & 127 if data[1] & 128 else 0)
    end = start + (int.from_bytes(data[2:start], "big") if data[1] & 128 else data[1])
    return data[start:end], data[end:]


def end_point(chain: bytes) -> bytes:
    """Returns the binding of the first certificate in a valid file of PEM. It is empty if the signature names no single
    hash, as with Ed25519."""
    if (match := _PEM.search(chain)) is None:
        return b""
    certificate = ssl.PEM_cert_to_DER_cert(match[0].decode())
    _signed_part, rest = _element(_element(certificate)[0])
    algorithm = _element(_element(rest)[0])[0].hex()
    return hashlib.new(_HASHES[algorithm], certificate).digest() if algorithm in _HASHES else b""
