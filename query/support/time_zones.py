"""Time zones by name, for session settings, AT TIME ZONE and the texts of timestamps.

zone_named("us/pacific")     US/Pacific: a name of the IANA database, whatever its capitals
zone_named("<+07>-07")       seven hours ahead of UTC: in POSIX's own form positive is west of Greenwich
abbreviations()["IST"]       two hours ahead; not a zone, since its offset never changes
abbreviated("MSK")           three hours ahead, but four from 2011 to 2014
"""

from __future__ import annotations

import io
import re
import struct
from datetime import datetime, timedelta, timezone, tzinfo
from functools import cache, lru_cache

from phantomdb.query.errors import InvalidParameterValue
from phantomdb.query.support.pattern import pattern

_POSIX = pattern(r"(?:[A-Za-z]{3,}|<([^>]+)>)?([+-]?)(\d{1,3})(?::?(\d\d))?(?::?(\d\d))?")
_NAME, _HOURS = r"(?:[A-Z]{3,16}|<[A-Z0-9+-]{3,16}>)", r"[+-]?(?:[01]?[0-9]|2[0-2])(?::[0-5][0-9]){0,2}"
_CHANGE = rf",(?:M[0-9]{{1,2}}\.[1-5]\.[0-6]|J?[0-9]{{1,3}})(?:/{_HOURS})?"
_WITH_SUMMER_TIME = pattern(rf"{_NAME}{_HOURS}{_NAME}(?:{_HOURS})?(?:{_CHANGE}{_CHANGE})?")
_DAY = timedelta(days=1)

# Minutes ahead of UTC; d marks a summer time. The list is PostgreSQL 15's pg_timezone_abbrevs, and WEST.
_TABLE = """
    ACDT+630d ACSST+630d ACST+570 ACT-300 ACWST+525 ADT-180d AEDT+660d AESST+660d AEST+600 AFT+270 AKDT-480d
    AKST-540 ALMST+420d ALMT+360 AMST+240 AMT-240 ANAST+720 ANAT+720 ARST-180 ART-180 AST-240 AWSST+540d AWST+480
    AZOST+0d AZOT-60 AZST+240 AZT+240 BDST+120d BDT+360 BNT+480 BORT+480 BOT-240 BRA-180 BRST-120d BRT-180 BST+60d
    BTT+360 CADT+630d CAST+570 CCT+480 CDT-300d CEST+120d CET+60 CETDST+120d CHADT+825d CHAST+765 CHUT+600 CKT-600
    CLST-180d CLT-180d COT-300 CST-360 CXT+420 DAVT+420 DDUT+600 EASST-300d EAST-300d EAT+180 EDT-240d EEST+180d
    EET+120 EETDST+180d EGST+0d EGT-60 EST-300 FET+180 FJST+780d FJT+720 FKST-180 FKT-180 FNST-60d FNT-120 GALT-360
    GAMT-540 GEST+240 GET+240 GFT-180 GILT+720 GMT+0 GYT-240 HKT+480 HST-600 ICT+420 IDT+180d IOT+360 IRKST+480
    IRKT+480 IRT+210 IST+120 JAYT+540 JST+540 KDT+600d KGST+360d KGT+360 KOST+660 KRAST+420 KRAT+420 KST+540
    LHDT+660d LHST+630 LIGT+600 LINT+840 LKT+330 MAGST+660 MAGT+660 MART-570 MAWT+300 MDT-360d MEST+120d MESZ+120d
    MET+60 METDST+120d MEZ+60 MHT+720 MMT+390 MPT+600 MSD+240d MSK+180 MST-420 MUST+300d MUT+240 MVT+300 MYT+480
    NDT-150d NFT-210 NOVST+420 NOVT+420 NPT+345 NST-210 NUT-660 NZDT+780d NZST+720 NZT+720 OMSST+360 OMST+360
    PDT-420d PET-300 PETST+720 PETT+720 PGT+600 PHT+480 PKST+360d PKT+300 PMDT-120d PMST-180 PONT+660 PST-480
    PWT+540 PYST-180d PYT-180 RET+240 SADT+630d SAST+120 SCT+240 SGT+480 TAHT-600 TFT+300 TJT+300 TKT+780 TMT+300
    TOT+780 TRUT+600 TVT+720 UCT+0 ULAST+540d ULAT+480 UT+0 UTC+0 UYST-120d UYT-180 UZST+360d UZT+300 VET-240
    VLAST+600 VLAT+600 VOLT+180 VUT+660 WADT+480d WAKT+720 WAST+420 WAT+60 WDT+540d WEST+60d WET+0 WETDST+60d
    WFT+720 WGST-120d WGT-180 XJT+360 YAKST+540 YAKT+540 YAPT+600 YEKST+360d YEKT+300 Z+0 ZULU+0"""

# The abbreviations whose offset has changed over the years, by the zone that they follow. From PostgreSQL 15's file
# timezonesets/Default.
_FOLLOWING = {
    "America/Argentina/Buenos_Aires": "ART ARST",
    "America/Asuncion": "PYT",
    "America/Caracas": "VET",
    "America/Guyana": "GYT",
    "America/Santiago": "CLT",
    "Antarctica/Davis": "DAVT",
    "Antarctica/Mawson": "MAWT",
    "Asia/Anadyr": "ANAST ANAT",
    "Asia/Ashgabat": "TMT",
    "Asia/Baku": "AZST AZT",
    "Asia/Bishkek": "KGT",
    "Asia/Colombo": "LKT",
    "Asia/Irkutsk": "IRKST IRKT",
    "Asia/Kamchatka": "PETST PETT",
    "Asia/Krasnoyarsk": "KRAST KRAT",
    "Asia/Magadan": "MAGST MAGT",
    "Asia/Novosibirsk": "NOVST NOVT",
    "Asia/Omsk": "OMSST OMST",
    "Asia/Singapore": "SGT",
    "Asia/Tbilisi": "GEST GET",
    "Asia/Ulaanbaatar": "ULAT",
    "Asia/Vladivostok": "VLAST VLAT",
    "Asia/Yakutsk": "YAKST YAKT",
    "Asia/Yekaterinburg": "YEKT",
    "Asia/Yerevan": "AMST",
    "Atlantic/Stanley": "FKST FKT",
    "Australia/Lord_Howe": "LHDT",
    "Europe/Moscow": "MSK",
    "Europe/Volgograd": "VOLT",
    "Indian/Chagos": "IOT",
    "Pacific/Easter": "EASST EAST",
    "Pacific/Fakaofo": "TKT",
    "Pacific/Kiritimati": "LINT",
    "Pacific/Kosrae": "KOST",
    "Pacific/Niue": "NUT",
    "Pacific/Rarotonga": "CKT",
}


class _Abbreviated(tzinfo):
    """The zone's offset while its clocks go by this abbreviation, and today's offset of the abbreviation at all other
    times: MSK does not follow Moscow into its summer time, MSD."""

    def __init__(self, name: str, zone: tzinfo) -> None:
        self._name, self._zone, self._usual = name, zone, abbreviations()[name][0]

    def _offset(self, in_zone: datetime) -> timedelta:
        return (in_zone.utcoffset() or timedelta()) if in_zone.tzname() == self._name else self._usual

    def utcoffset(self, local: datetime | None) -> timedelta:
        if local is None:
            return self._usual
        return self._offset(local.replace(tzinfo=self._zone, fold=1))  # at a change, the new offset counts

    def fromutc(self, timestamp: datetime) -> datetime:
        return timestamp + self._offset(self._zone.fromutc(timestamp.replace(tzinfo=self._zone)))

    def dst(self, _local: datetime | None) -> None:
        return None

    def tzname(self, _local: datetime | None) -> str:
        return self._name


@cache
def abbreviated(name: str) -> tzinfo:
    """The zone of one of abbreviations(), whose offset may depend on the timestamp."""
    followed = next((zone for zone, names in _FOLLOWING.items() if name in names.split()), None)
    if followed is None:
        return timezone(abbreviations()[name][0], name)
    zone = zone_named(followed)
    is_in_use = datetime.now(zone).tzname() == name  # the IANA database writes most zones as numbers
    return _Abbreviated(name, zone) if is_in_use else zone


@cache
def abbreviations() -> dict[str, tuple[timedelta, bool]]:
    """By name in capitals: today's offset from UTC, and whether it is a summer time."""
    return {
        name: (timedelta(minutes=int(minutes)), bool(summer))
        for name, minutes, summer in re.findall(r"([A-Z]+)([+-]\d+)(d?)", _TABLE)
    }


@cache
def _names() -> dict[str, str]:
    """The IANA database's names, by the same names in small letters."""
    import zoneinfo

    return {name.lower(): name for name in zoneinfo.available_timezones()}


@lru_cache(maxsize=256)
def zone_named(name: str) -> tzinfo:
    """Returns the time zone with a name. Raises InvalidParameterValue if there is no such zone."""
    if posix := _POSIX.fullmatch(name):
        shown, sign, hours, minutes, seconds = posix.groups()
        offset = timedelta(hours=int(hours), minutes=int(minutes or 0), seconds=int(seconds or 0))
        if offset >= _DAY:
            raise InvalidParameterValue(f'time zone "{name}" is a day or more away from UTC')
        return timezone(offset if sign == "-" else -offset, *[shown] if shown else [])
    import zoneinfo  # sessions in UTC never load it

    try:
        return zoneinfo.ZoneInfo(name)
    except (zoneinfo.ZoneInfoNotFoundError, ValueError, OSError):
        if (spelled := _names().get(name.lower())) is not None:
            return zoneinfo.ZoneInfo(spelled)
        if (ruled := _with_summer_time(name.upper())) is not None:
            return ruled
        raise InvalidParameterValue(f'time zone "{name}" not recognized') from None


def _with_summer_time(name: str) -> tzinfo | None:
    """The zone of a POSIX name such as CET-1CEST,M3.5.0,M10.5.0/3. Without rules it has those of the United States, as
    in PostgreSQL. zoneinfo reads such a name only as the last line of a zone's file, so it gets a file with no more."""
    import zoneinfo

    if not _WITH_SUMMER_TIME.fullmatch(name):
        return None
    # TZif version 2 with one type of local time and no transitions: once for old readers, once for new ones
    block = b"TZif2" + bytes(15) + struct.pack(">6l", 0, 0, 0, 0, 1, 1) + bytes(7)
    rules = name if "," in name else f"{name},M3.2.0,M11.1.0"
    try:
        return zoneinfo.ZoneInfo.from_file(io.BytesIO(2 * block + f"\n{rules}\n".encode()), key=name)
    except ValueError:
        return None


def canonical_name(name: str) -> str:
    """The name as the IANA database spells it, or a POSIX name in capitals. Raises InvalidParameterValue if there is no
    such zone."""
    return getattr(zone_named(name), "key", name.upper())


def name_of_offset(ahead: timedelta) -> str:
    """PostgreSQL's name for a zone set as a number of hours. Raises InvalidParameterValue if the offset is a day or
    more."""
    if abs(ahead) >= _DAY:
        raise InvalidParameterValue("a time zone is less than a day away from UTC")
    minutes, seconds = divmod(int(abs(ahead).total_seconds()), 60)
    text = (
        f"{minutes // 60:02}"
        + (f":{minutes % 60:02}" if minutes % 60 or seconds else "")
        + (f":{seconds:02}" if seconds else "")
    )
    return f"<-{text}>+{text}" if ahead < timedelta() else f"<+{text}>-{text}"


def names() -> list[str]:
    """All names of the IANA database, sorted."""
    return sorted(_names().values())
