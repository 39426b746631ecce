"""Functions of PostgreSQL's extension pgcrypto: hashes, signatures and passwords. They need no CREATE EXTENSION.

hashlib and hmac compute the hashes, and the package bcrypt those of passwords. The older schemes of crypt(), which
tables from elsewhere may still hold, are the system's libcrypt's.
"""

from __future__ import annotations

import os
import re
import threading
from collections.abc import Callable
from functools import cache, partial

from phantomdb.query.errors import (
    ExternalRoutineFailure,
    FeatureNotSupported,
    InvalidParameterValue,
    ProgramLimitExceeded,
)
from phantomdb.query.functions.registry import Volatility, scalar
from phantomdb.query.functions.text.strings import hasher
from phantomdb.query.support.long_calls import left_if_cancelled
from phantomdb.query.values import BYTES, INT, TEXT

ALGORITHMS = ("md5", "sha1", "sha224", "sha256", "sha384", "sha512")
RANDOM_BYTES_MAX = 1024
BCRYPT_BYTES = 72  # of a password; bcrypt ignores the rest
BCRYPT_COST_MAX = 18  # some 15 s, for which a thread goes on after a cancel
QUICK_BCRYPT_COST = 12  # some 0.25 s
_LETTERS = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
_BCRYPT_SALT = re.compile(r"\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{22}")
_OLD_SALT = re.compile(r"\$1\$|_[./A-Za-z0-9]{8}|[./A-Za-z0-9]{2}")
_libcrypt_mutex = threading.Lock()  # crypt(3) has one buffer for its result


def _bytes(value: str | bytes) -> bytes:
    return value.encode() if isinstance(value, str) else value


def _algorithm(name: str) -> str:
    if name.lower() not in ALGORITHMS:
        raise InvalidParameterValue(
            f'Cannot use "{name}": No such hash algorithm', detail=f"There are {', '.join(ALGORITHMS)}."
        )
    return name.lower()


def _digest(data: str | bytes, algorithm: str) -> bytes:
    return bytes(hasher(_algorithm(algorithm))(_bytes(data)).digest())


def _hmac(data: str | bytes, key: str | bytes, algorithm: str) -> bytes:
    import hmac

    return hmac.digest(_bytes(key), _bytes(data), _algorithm(algorithm))


def _random_bytes(count: int) -> bytes:
    if not 1 <= count <= RANDOM_BYTES_MAX:
        raise ExternalRoutineFailure("Length not in range")
    return os.urandom(count)


def _random_letters(count: int) -> str:
    return "".join(_LETTERS[byte % len(_LETTERS)] for byte in os.urandom(count))


def _salt(scheme: str, rounds: int = 0) -> str:
    """Makes a salt, for gen_salt(). With `rounds` 0 it takes pgcrypto's default."""
    match scheme.lower():
        case "bf" if 4 <= (rounds or 6) <= 31:
            import bcrypt

            return bcrypt.gensalt(rounds or 6, b"2a").decode()
        case "md5":
            return "$1$" + _random_letters(8)
        case "des" if rounds in (0, 25):
            return _random_letters(2)
        case "xdes" if not rounds or (0 < rounds < 1 << 24 and rounds % 2):
            return (
                "_"
                + "".join(_LETTERS[(rounds or 725) >> shift & 63] for shift in (0, 6, 12, 18))
                + (_random_letters(4))
            )
        case "bf" | "des" | "xdes":
            raise InvalidParameterValue("gen_salt: Incorrect number of rounds")
    raise InvalidParameterValue("gen_salt: Unknown salt algorithm", detail="There are bf, md5, xdes and des.")


def _crypt(password: str, salt: str) -> str:
    """Hashes a password, for crypt(). `salt`: from gen_salt(), or an earlier result, which begins with its salt.

    The libraries cannot be interrupted, so a slow hash has a thread of its own, which a statement may leave behind."""
    found = _BCRYPT_SALT.match(salt)
    is_slow = salt.startswith("_") if found is None else int(found[1]) > QUICK_BCRYPT_COST
    if not is_slow:
        return _hashed(password, salt)
    return left_if_cancelled(partial(_hashed, password, salt))


def _hashed(password: str, salt: str) -> str:
    if (found := _BCRYPT_SALT.match(salt)) is not None and 4 <= int(found[1]) <= 31:
        if int(found[1]) > BCRYPT_COST_MAX:
            raise ProgramLimitExceeded(f"crypt() takes a cost of at most {BCRYPT_COST_MAX}, not {int(found[1])}")
        import bcrypt

        # The last letter of the salt has two bits; the package refuses one with others set, which pgcrypto ignores.
        letters = _LETTERS[:2] + _LETTERS[12:] + _LETTERS[2:12]
        plain = found[0][:-1] + letters[letters.index(found[0][-1]) & 0x30]
        return bcrypt.hashpw(password.encode()[:BCRYPT_BYTES], plain.encode()).decode()
    if _OLD_SALT.match(salt) is not None:
        with _libcrypt_mutex:
            hashed = _libcrypt()(password.encode(), salt.encode())
        if hashed is not None and not hashed.startswith(b"*"):
            if salt.startswith("$1$") and not hashed.startswith(b"$1$"):  # macOS takes it for a salt of des
                raise FeatureNotSupported("this system's crypt() has no md5; gen_salt('bf') works everywhere")
            return hashed.decode()
    raise InvalidParameterValue("invalid salt")


@cache
def _libcrypt() -> Callable[[bytes, bytes], bytes | None]:
    import ctypes

    for name in ("libcrypt.so.1", "libcrypt.so.2", None):  # musl has it in its libc
        try:
            function = ctypes.CDLL(name).crypt
        except (OSError, AttributeError):
            continue
        function.argtypes, function.restype = (ctypes.c_char_p, ctypes.c_char_p), ctypes.c_char_p
        return function
    raise FeatureNotSupported("crypt() with md5, des or xdes needs the system's libcrypt; gen_salt('bf') does not")


_define = partial(scalar, extension="pgcrypto")
for _type in (TEXT, BYTES):
    _define("digest", (_type, TEXT), BYTES, _digest, None, f"the hash by {', '.join(ALGORITHMS)}")
    _define("hmac", (_type, _type, TEXT), BYTES, _hmac, None, "the HMAC of data with a key, by one of these hashes")
_define(
    "crypt",
    (TEXT, TEXT),
    TEXT,
    _crypt,
    None,
    f"the hash of a password, with a new salt or that of an earlier hash; bf up to a cost of {BCRYPT_COST_MAX}",
)
_define(
    "gen_salt",
    (TEXT, INT),
    TEXT,
    _salt,
    None,
    "a salt for crypt(): bf (bcrypt) with its cost, md5, xdes or des",
    optional=1,
    volatility=Volatility.VOLATILE,
    is_harmless=True,
)
_define(
    "gen_random_bytes",
    (INT,),
    BYTES,
    _random_bytes,
    None,
    f"1 to {RANDOM_BYTES_MAX} random bytes, fit for keys",
    volatility=Volatility.VOLATILE,
    is_harmless=True,
)
