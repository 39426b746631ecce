"""Network addresses in one canonical text form: inet, cidr and macaddr.

    inet       10.0.0.7   10.0.0.7/24   2001:db8::1     an address, and the network it is in
    cidr       10.0.0.0/24                              a network: no bits behind its mask
    macaddr    08:00:2b:01:02:03

Equal addresses have equal texts. address_key() orders them by network, then length of its mask, then address.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TYPE_CHECKING

from phantomdb.core.errors.statements import InvalidTextRepresentation

if TYPE_CHECKING:
    from ipaddress import IPv4Interface, IPv6Interface

    Interface = IPv4Interface | IPv6Interface


def interface_of(text: str) -> Interface:
    """`text` is in canonical form."""
    from ipaddress import ip_interface

    return ip_interface(text)


def _read(text: str, kind: str) -> Interface:
    """Raises InvalidTextRepresentation."""
    address = text.strip()
    try:
        if "%" in address or address.count("/") > 1 or "." in address.partition("/")[2]:
            raise ValueError
        return interface_of(address)
    except ValueError:
        raise InvalidTextRepresentation(f'invalid input syntax for type {kind}: "{text}"') from None


def write_inet(value: Interface) -> str:
    """The mask is left out where it covers the whole address."""
    mapped = getattr(value.ip, "ipv4_mapped", None)
    address = str(value.ip) if mapped is None else f"::ffff:{mapped}"
    length = value.network.prefixlen
    return address if length == value.max_prefixlen else f"{address}/{length}"


def read_inet(text: str) -> str:
    return write_inet(_read(text, "inet"))


def read_cidr(text: str) -> str:
    """InvalidTextRepresentation: there are bits behind the mask."""
    address, _, length = text.strip().partition("/")
    if re.fullmatch(r"[0-9.]+", address) and address.count(".") < 3:  # 10.1 is 10.1.0.0/16
        parts = address.strip(".").split(".")
        address, length = ".".join([*parts, *["0"] * (4 - len(parts))]), length or str(8 * len(parts))
    value = _read(f"{address}/{length}" if length else address, "cidr")
    if value.ip != value.network.network_address:
        raise InvalidTextRepresentation(f'invalid cidr value: "{text}"; it has bits set to right of mask')
    return network_text(value)


def network_text(value: Interface) -> str:
    return str(value.network)


def read_macaddr(text: str) -> str:
    digits = re.sub(r"[-:.]", "", text.strip()).lower()
    if not re.fullmatch(r"[0-9a-f]{12}", digits):
        raise InvalidTextRepresentation(f'invalid input syntax for type macaddr: "{text}"')
    return ":".join(digits[start : start + 2] for start in range(0, 12, 2))


ADDRESSES: dict[str, Callable[[str], str]] = {"inet": read_inet, "cidr": read_cidr, "macaddr": read_macaddr}


def address_key(text: str) -> str:
    value = interface_of(text)
    digits = value.max_prefixlen // 4
    return (
        f"{value.version}{int(value.network.network_address):0{digits}x}{value.network.prefixlen:03}"
        f"{int(value.ip):0{digits}x}"
    )


def address_of_key(key: str) -> str:
    from ipaddress import IPv4Interface, IPv6Interface

    kind, digits = (IPv4Interface, 8) if key[0] == "4" else (IPv6Interface, 32)
    return write_inet(kind((int(key[-digits:], 16), int(key[1 + digits : 4 + digits]))))
