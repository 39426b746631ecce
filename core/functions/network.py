"""Functions on network addresses (core/values/addresses.py)."""

from __future__ import annotations

from collections.abc import Callable
from ipaddress import ip_address, ip_interface
from typing import Any

from phantomdb.core.errors.statements import InvalidParameterValue, NumericValueOutOfRange
from phantomdb.core.functions.registry import scalar
from phantomdb.core.values import BIGINT, BOOL, CIDR, INET, INT, TEXT, addresses
from phantomdb.core.values.addresses import interface_of, network_text, write_inet
from phantomdb.core.values.numbers import int_in_range


def _is_inside(a: str, b: str, *, may_be_equal: bool) -> bool:
    inner, outer = interface_of(a).network, interface_of(b).network
    if inner.version != outer.version or (not may_be_equal and inner.prefixlen == outer.prefixlen):
        return False
    return inner.subnet_of(outer)  # type: ignore[arg-type]


def _touch(a: str, b: str) -> bool:
    one, other = interface_of(a).network, interface_of(b).network
    return one.version == other.version and one.overlaps(other)


def _with_length(text: str, length: int) -> str:
    value = interface_of(text)
    if length == -1:
        length = value.max_prefixlen
    if not 0 <= length <= value.max_prefixlen:
        raise InvalidParameterValue(f"invalid mask length: {length}")
    return write_inet(ip_interface(f"{value.ip}/{length}"))


def _moved(text: str, count: int) -> str:
    value = interface_of(text)
    try:
        return write_inet(ip_interface(f"{value.ip + count}/{value.network.prefixlen}"))
    except ValueError:
        raise NumericValueOutOfRange("result is out of range") from None


def _distance(a: str, b: str) -> int:
    one, other = interface_of(a), interface_of(b)
    if one.version != other.version:
        raise InvalidParameterValue("cannot subtract inet values of different sizes")
    return int_in_range(int(one.ip) - int(other.ip), 64)


def _abbreviated(text: str) -> str:
    address, slash, length = text.partition("/")
    if slash and ":" not in address:
        address = ".".join(address.split(".")[: max(1, -(-int(length) // 8))])
    return address + slash + length


def _of_network(part: str) -> Callable[[str], str]:
    return lambda text: str(getattr(interface_of(text).network, part))


def _broadcast(text: str) -> str:
    network = interface_of(text).network
    return write_inet(ip_interface(f"{network.broadcast_address}/{network.prefixlen}"))


scalar("address rank", (INET,), TEXT, addresses.address_key, None, "the sort key of an address")
scalar("ranked address", (TEXT,), INET, addresses.address_of_key, None, "the address of a sort key")
for _symbol, _python, _summary in (
    ("<<", lambda a, b: _is_inside(a, b, may_be_equal=False), "whether the first is inside the second"),
    ("<<=", lambda a, b: _is_inside(a, b, may_be_equal=True), "whether the first is inside the second or equals it"),
    (">>", lambda a, b: _is_inside(b, a, may_be_equal=False), "whether the second is inside the first"),
    (">>=", lambda a, b: _is_inside(b, a, may_be_equal=True), "whether the second is inside the first or equals it"),
    ("&&", _touch, "whether one contains the other"),
):
    _checked: Any = _python
    scalar(_symbol, (INET, INET), BOOL, _checked, None, _summary)
scalar("+", (INET, BIGINT), INET, _moved, None, "the address n after this one")
scalar("-", (INET, BIGINT), INET, lambda text, count: _moved(text, -count), None, "the address n before this one")
scalar("-", (INET, INET), BIGINT, _distance, None, "the number of addresses between the two")
scalar("host", (INET,), TEXT, lambda text: text.partition("/")[0], None, "the address without its mask")
scalar("abbrev", (INET,), TEXT, lambda text: text, None, "the shortest form")
scalar("abbrev", (CIDR,), TEXT, _abbreviated, None, "the shortest form")
scalar("family", (INET,), INT, lambda text: interface_of(text).version, None, "4 or 6")
scalar("masklen", (INET,), INT, lambda text: interface_of(text).network.prefixlen, None, "the length of the mask")
scalar("set_masklen", (INET, INT), INET, _with_length, None, "the address with another mask length")
scalar(
    "network", (INET,), CIDR, lambda text: network_text(interface_of(text)), None, "the network that the address is in"
)
scalar("netmask", (INET,), INET, _of_network("netmask"), None, "the mask of its network")
scalar("hostmask", (INET,), INET, _of_network("hostmask"), None, "the inverse of the network's mask")
scalar("broadcast", (INET,), INET, _broadcast, None, "the last address of its network")
scalar(
    "inet_same_family",
    (INET, INET),
    BOOL,
    lambda a, b: ip_address(a.partition("/")[0]).version == ip_address(b.partition("/")[0]).version,
    None,
    "whether both are of the same IP version",
)
