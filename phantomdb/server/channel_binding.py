"""The channel binding tls-server-end-point (RFC 5929): the hash of the server's certificate, which a login by
SCRAM-SHA-256-PLUS signs. A man in the middle shows another certificate, so he cannot pass such a login on."""

from __future__ import annotations

import hashlib
import re
import ssl

# The hash is that of the certificate's signature; SHA-256 stands for MD5 and SHA-1. By identifiers in DER:
_RSA, _ECDSA, _NIST_HASH, _NIST_SIGNATURE = "2a864886f70d0101", "2a8648ce3d04", "6086480165030402", "6086480165030403"
_PSS = f"{_RSA}0a"  # its parameters name the hash
_HASHES = {
    **dict.fromkeys((f"{_RSA}04", f"{_RSA}05", f"{_ECDSA}01", "2b0e03021a"), "sha256"),
    **dict.fromkeys((f"{_RSA}0e", f"{_ECDSA}0301", f"{_NIST_HASH}04"), "sha224"),
    **dict.fromkeys((f"{_RSA}0b", f"{_ECDSA}0302", f"{_NIST_HASH}01"), "sha256"),
    **dict.fromkeys((f"{_RSA}0c", f"{_ECDSA}0303", f"{_NIST_HASH}02"), "sha384"),
    **dict.fromkeys((f"{_RSA}0d", f"{_ECDSA}0304", f"{_NIST_HASH}03"), "sha512"),
    **{f"{_NIST_SIGNATURE}{number:02x}": f"sha3_{bits}" for number, bits in enumerate((224, 256, 384, 512) * 2, 9)},
}
_FIRST_FIELD = b"\xa0"  # the tag of PSS's hash, which is left out for SHA-1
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
    algorithm, parameters = _element(_element(rest)[0])
    name = _hash_of_pss(_element(parameters)[0]) if algorithm.hex() == _PSS else _HASHES.get(algorithm.hex())
    return b"" if name is None else hashlib.new(name, certificate).digest()


def _hash_of_pss(fields: bytes) -> str | None:
    """By RSASSA-PSS-params of RFC 4055."""
    if not fields.startswith(_FIRST_FIELD):
        return "sha256"
    identifier = _element(_element(fields)[0])[0]
    return _HASHES.get(_element(identifier)[0].hex())
