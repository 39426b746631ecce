"""Network addresses, each stored as its one canonical text.

inet       10.0.0.7   10.0.0.7/24   2001:db8::1     an address, and the network it is in
cidr       10.0.0.0/24                              a network: no bits behind its mask
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable
from functools import partial
from ipaddress import IPv4Address, IPv4Interface, IPv6Address, IPv6Interface, ip_address, ip_interface
from typing import Any

from phantomdb.query._ext.values import int_in_range
from phantomdb.query.errors import InvalidParameterValue, InvalidTextRepresentation, NumericValueOutOfRange
from phantomdb.query.functions.registry import scalar
from phantomdb.query.support.pattern import pattern
from phantomdb.query.types import Cast, Context, DataType
from phantomdb.query.types.registry import register
from phantomdb.query.values import BIGINT, BOOL, CIDR, INET, INT, TEXT, Type

Interface = IPv4Interface | IPv6Interface

# An address without a mask as it is stored. Most are given so, and the module ipaddress takes 20 µs to read one.
_PLAIN_IPV4 = pattern(r"\.".join([r"(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"] * 4))
_LEADING_ZEROS = pattern(r"(?<![0-9])0+(?=[0-9])")  # 010 is ten; the module ipaddress refuses it


class _Address(DataType):
    category, is_guessed_like_text = "I", True
    graphql_operators = (("contains", ">>="),)

    def format(self, value: str) -> str:
        return _shown(value)

    def key(self, value: str) -> bytes:
        """Addresses are ordered by version, network, length of the mask, and address."""
        bits, number, length = _parts(value)
        size, network = bits // 8, number >> (bits - length) << (bits - length)
        return b"%c%b%c%b" % (size, network.to_bytes(size), length, number.to_bytes(size))

    def send(self, value: str, encoding: str) -> bytes:
        bits, number, length = _parts(value)
        return bytes((2 if bits == 32 else 3, length, self.type == CIDR, bits // 8)) + number.to_bytes(bits // 8)

    def receive(self, data: bytes, encoding: str) -> object:
        if data[3] != len(data) - 4:
            raise IndexError if data[3] > len(data) - 4 else ValueError
        return self.parse(f"{ip_address(data[4:])}/{data[1]}")


@register
class Inet(_Address):
    name, oid, array_oid = "inet", 869, 1041
    is_preferred = True
    python_classes = ("ipaddress._IPAddressBase",)

    def parse(self, text: str) -> str:
        return text if _PLAIN_IPV4.fullmatch(text) else write_inet(_read(text, "inet"))

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.IMPLICIT, self._of_network) if source == CIDR else None

    def _of_network(self, stored: str) -> str:
        if stored.startswith("::"):  # it may have an IPv4 address inside
            return self.parse(stored)
        return stored.removesuffix("/128" if ":" in stored else "/32")

    def cast_to(self, target: Type) -> Cast | None:
        if target.is_text:  # a cast to text always has the mask
            return Cast(Context.ASSIGNMENT, _with_mask)
        return None


@register
class Cidr(_Address):
    name, oid, array_oid = "cidr", 650, 651

    def parse(self, text: str) -> str:
        address, _, length = text.strip().partition("/")
        if re.fullmatch(r"[0-9.]+", address) and address.count(".") < 3:  # 10.1 is 10.1.0.0/16
            parts = address.strip(".").split(".")
            address, length = ".".join([*parts, *["0"] * (4 - len(parts))]), length or str(8 * len(parts))
        value = _read(f"{address}/{length}" if length else address, "cidr")
        if value.ip != value.network.network_address:
            raise InvalidTextRepresentation(f'invalid cidr value: "{text}"; it has bits set to right of mask')
        return str(value.network)

    def cast_from(self, source: Type) -> Cast | None:
        return Cast(Context.ASSIGNMENT, _network) if source == INET else None


def _parts(stored: str) -> tuple[int, int, int]:
    """Returns the number of bits of a stored address, its number, and the length of its mask. ip_interface() takes ten
    times as long."""
    address, _, mask = stored.partition("/")
    if ":" not in address:
        return 32, int.from_bytes(map(int, address.split("."))), int(mask or 32)
    return 128, int(IPv6Address(address)), int(mask or 128)


def _read(text: str, kind: str) -> Interface:
    """Raises InvalidTextRepresentation."""
    address = text.strip()
    try:
        if "%" in address or address.count("/") > 1 or "." in address.partition("/")[2]:
            raise ValueError
        return ip_interface(address if ":" in address else _LEADING_ZEROS.sub("", address))
    except ValueError:
        raise InvalidTextRepresentation(f'invalid input syntax for type {kind}: "{text}"') from None


def _shown(text: str) -> str:
    """A stored address as PostgreSQL writes it, which has an IPv4 address inside an IPv6 one with dots."""
    if not text.startswith("::"):
        return text
    address, slash, length = text.partition("/")
    head, tail = divmod(int(ip_address(address)), 1 << 32)
    if head == 0xFFFF or (head == 0 and tail > 0xFFFF):
        return f"::{'ffff:' * bool(head)}{IPv4Address(tail)}{slash}{length}"
    return text


def write_inet(value: Interface) -> str:
    """The mask is left out where it covers the whole address."""
    mapped = getattr(value.ip, "ipv4_mapped", None)
    address = str(value.ip) if mapped is None else f"::ffff:{mapped}"
    length = value.network.prefixlen
    return address if length == value.max_prefixlen else f"{address}/{length}"


# -------------------------------------------------------------------- functions


def _with_mask(text: str) -> str:
    return _shown(text if "/" in text else f"{text}/{128 if ':' in text else 32}")


def _network(text: str) -> str:
    bits, number, length = _parts(text)
    first = number >> (bits - length) << (bits - length)
    return f"{IPv4Address(first) if bits == 32 else IPv6Address(first)}/{length}"


def _is_inside(a: str, b: str, *, may_be_equal: bool) -> bool:
    (bits, inner, inner_length), (outer_bits, outer, length) = _parts(a), _parts(b)
    if bits != outer_bits or inner_length < length + (not may_be_equal):
        return False
    return not (inner ^ outer) >> (bits - length)


def _touch(a: str, b: str) -> bool:
    (bits, one, length), (other_bits, other, other_length) = _parts(a), _parts(b)
    return bits == other_bits and not (one ^ other) >> (bits - min(length, other_length))


def _with_length(text: str, length: int) -> str:
    value = ip_interface(text)
    if length == -1:
        length = value.max_prefixlen
    if not 0 <= length <= value.max_prefixlen:
        raise InvalidParameterValue(f"invalid mask length: {length}")
    return write_inet(ip_interface(f"{value.ip}/{length}"))


def _moved(text: str, count: int) -> str:
    value = ip_interface(text)
    try:
        return write_inet(ip_interface(f"{value.ip + count}/{value.network.prefixlen}"))
    except ValueError:
        raise NumericValueOutOfRange("result is out of range") from None


def _distance(a: str, b: str) -> int:
    one, other = ip_interface(a), ip_interface(b)
    if one.version != other.version:
        raise InvalidParameterValue("cannot subtract inet values of different sizes")
    return int_in_range(int(one.ip) - int(other.ip), 64)


def _at(like: Interface, number: int, length: int) -> Interface:
    """The address of that number, in the family of another."""
    return type(like)((number, length))


def _inverted(text: str) -> str:
    value = ip_interface(text)
    return write_inet(_at(value, int(value.ip) ^ ((1 << value.max_prefixlen) - 1), value.network.prefixlen))


def _bit_by_bit(word: str, combine: Callable[[int, int], int], a: str, b: str) -> str:
    one, other = ip_interface(a), ip_interface(b)
    if one.version != other.version:
        raise InvalidParameterValue(f"cannot {word} inet values of different sizes")
    length = max(one.network.prefixlen, other.network.prefixlen)
    return write_inet(_at(one, combine(int(one.ip), int(other.ip)), length))


def _merged(a: str, b: str) -> str:
    one, other = ip_interface(a), ip_interface(b)
    if one.version != other.version:
        raise InvalidParameterValue("cannot merge addresses from different families")
    shared = one.max_prefixlen - (int(one.ip) ^ int(other.ip)).bit_length()
    return str(_at(one, int(one.ip), min(shared, one.network.prefixlen, other.network.prefixlen)).network)


def _abbreviated(text: str) -> str:
    address, slash, length = text.partition("/")
    if slash and ":" not in address:
        address = ".".join(address.split(".")[: max(1, -(-int(length) // 8))])
    return _shown(address + slash + length)


def _of_network(part: str) -> Callable[[str], str]:
    return lambda text: str(getattr(ip_interface(text).network, part))


def _broadcast(text: str) -> str:
    network = ip_interface(text).network
    return write_inet(ip_interface(f"{network.broadcast_address}/{network.prefixlen}"))


for _symbol, _python, _summary in (
    ("<<", lambda a, b: _is_inside(a, b, may_be_equal=False), "whether the first is inside the second"),
    ("<<=", lambda a, b: _is_inside(a, b, may_be_equal=True), "whether the first is inside the second or equals it"),
    (">>", lambda a, b: _is_inside(b, a, may_be_equal=False), "whether the second is inside the first"),
    (">>=", lambda a, b: _is_inside(b, a, may_be_equal=True), "whether the second is inside the first or equals it"),
    ("&&", _touch, "whether one contains the other"),
):
    _checked: Any = _python
    _commutator = _symbol.translate(str.maketrans("<>", "><"))
    scalar(_symbol, (INET, INET), BOOL, _checked, None, _summary, commutator=_commutator)
scalar("+", (INET, BIGINT), INET, _moved, None, "the address n after this one")
scalar("-", (INET, BIGINT), INET, lambda text, count: _moved(text, -count), None, "the address n before this one")
scalar("-", (INET, INET), BIGINT, _distance, None, "the number of addresses between the two")
scalar("~", (INET,), INET, _inverted, None, "each bit inverted")
scalar("&", (INET, INET), INET, partial(_bit_by_bit, "AND", operator.and_), None, "the bits that both have")
scalar("|", (INET, INET), INET, partial(_bit_by_bit, "OR", operator.or_), None, "the bits that either has")
scalar("inet_merge", (INET, INET), CIDR, _merged, None, "the smallest network that contains both")
scalar("host", (INET,), TEXT, lambda text: _shown(text).partition("/")[0], None, "the address without its mask")
scalar("abbrev", (INET,), TEXT, _shown, None, "the shortest form")
scalar("abbrev", (CIDR,), TEXT, _abbreviated, None, "the shortest form")
scalar("family", (INET,), INT, lambda text: 6 if ":" in text else 4, None, "4 or 6")
scalar("masklen", (INET,), INT, lambda text: _parts(text)[2], None, "the length of the mask")
scalar("set_masklen", (INET, INT), INET, _with_length, None, "the address with another mask length")
scalar("network", (INET,), CIDR, _network, None, "the network that the address is in")
scalar("netmask", (INET,), INET, _of_network("netmask"), None, "the mask of its network")
scalar("hostmask", (INET,), INET, _of_network("hostmask"), None, "the inverse of the network's mask")
scalar("broadcast", (INET,), INET, _broadcast, None, "the last address of its network")
scalar(
    "inet_same_family",
    (INET, INET),
    BOOL,
    lambda a, b: (":" in a) == (":" in b),
    None,
    "whether both are of the same IP version",
)
