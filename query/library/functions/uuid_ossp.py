"""The extension uuid-ossp: UUIDs from the time and from names. The random ones stand beside gen_random_uuid()."""

from __future__ import annotations

import secrets
import uuid
from functools import partial

from phantomdb.query.functions.registry import Volatility, scalar
from phantomdb.query.values import TEXT, UUID_TYPE

_MULTICAST_AND_LOCAL = 3 << 40  # the bits of a MAC address which say that no network card has it
_function = partial(scalar, extension="uuid-ossp")


def _from_time() -> uuid.UUID:
    """Version 1. A random address keeps the processes of one machine apart, which its own would not."""
    return uuid.uuid1(secrets.randbits(48) | _MULTICAST_AND_LOCAL, secrets.randbits(14))


for _name in ("uuid_generate_v1", "uuid_generate_v1mc"):
    _function(
        _name,
        (),
        UUID_TYPE,
        _from_time,
        None,
        "a UUID from the time and a random multicast address",
        volatility=Volatility.VOLATILE,
        is_traceless=True,
    )
_function("uuid_generate_v3", (UUID_TYPE, TEXT), UUID_TYPE, uuid.uuid3, None, "the UUID of a name, by MD5")
_function("uuid_generate_v5", (UUID_TYPE, TEXT), UUID_TYPE, uuid.uuid5, None, "the UUID of a name, by SHA-1")
_function("uuid_nil", (), UUID_TYPE, lambda: uuid.UUID(int=0), None, "the UUID of zeros")
_function("uuid_ns_dns", (), UUID_TYPE, lambda: uuid.NAMESPACE_DNS, None, "the namespace of host names")
_function("uuid_ns_url", (), UUID_TYPE, lambda: uuid.NAMESPACE_URL, None, "the namespace of URLs")
_function("uuid_ns_oid", (), UUID_TYPE, lambda: uuid.NAMESPACE_OID, None, "the namespace of ISO's object identifiers")
_function("uuid_ns_x500", (), UUID_TYPE, lambda: uuid.NAMESPACE_X500, None, "the namespace of X.500 names")
