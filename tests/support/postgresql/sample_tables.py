"""The tables that both databases hold: columns of every type, with NULLs and odd values.

Values are written as SQL literals of the column's type, so that both read the same text.
"""

from __future__ import annotations

import random

NUMBERS = ["0", "1", "2", "-1", "3", "7", "10", "100"]
# Kinds of values, as random_expressions.py names them: type of a column, and literals.
TYPES: dict[str, tuple[str, list[str]]] = {
    "small": ("smallint", [*NUMBERS, "32767", "-32768"]),
    "int": ("integer", [*NUMBERS, "2147483647", "-2147483648", "65536"]),
    "big": ("bigint", [*NUMBERS, "9223372036854775807", "-9223372036854775808", "4294967296"]),
    "num": (
        "numeric",
        ["0", "1", "1.50", "-2.345", "0.000001", "99999999999999999999.5", "-1e-12", "3", "10.00", "123456.789"],
    ),
    "dec": ("numeric(10,2)", ["0", "1", "1.5", "-2.35", "99999999.99", "-99999999.99", "0.01", "3", "12.34"]),
    "real": ("real", ["0", "1", "-1.5", "0.1", "3.4e38", "1e-30", "NaN", "-0", "16777217"]),
    "float": (
        "double precision",
        [
            "0",
            "1",
            "-1.5",
            "0.1",
            "1.7e308",
            "5e-324",
            "NaN",
            "Infinity",
            "-Infinity",
            "-0",
            "2.5",
            "1e15",
            "123456789.125",
        ],
    ),
    "text": (
        "text",
        [
            "",
            "a",
            "A",
            "b",
            "ab",
            "abc",
            "a%b",
            "a_b",
            " pad ",
            "it''s",
            '"q"',
            "Ärger",
            "straße",
            "ÉCOLE",
            "12",
            "-3.5",
            "true",
            "2024-02-29",
            "a,b,,c",
            "x\\y",
            "日本語",
            "hello world",
            "null",
        ],
    ),
    "vc": ("varchar(8)", ["", "a", "ab", "ABC", "ü", "two word", "'' ''", "10", "z"]),
    "char": ("char(4)", ["", "a", "ab", "abcd", "é", "b   "]),
    "bool": ("boolean", ["true", "false"]),
    "date": (
        "date",
        ["2024-02-29", "1970-01-01", "1999-12-31", "2000-01-01", "0005-01-01", "9990-12-31", "2023-07-15"],
    ),
    "ts": (
        "timestamp",
        [
            "2024-02-29 12:30:45.123456",
            "1970-01-01 00:00:00",
            "1999-12-31 23:59:59.999999",
            "2000-01-01 00:00:00",
            "2023-07-15 08:05:09",
            "0005-01-01 00:00:00",
        ],
    ),
    "tz": (
        "timestamptz",
        [
            "2024-02-29 12:30:45.5+02",
            "1970-01-01 00:00:00+00",
            "1999-12-31 23:59:59.999999-05",
            "2023-07-15 08:05:09+00",
        ],
    ),
    "time": ("time", ["00:00:00", "23:59:59.999999", "12:30:00", "08:05:09.5"]),
    "span": (
        "interval",
        [
            "0",
            "1 day",
            "-1 day 02:03:04",
            "1 year 2 mons",
            "31 days",
            "1 mon",
            "00:00:00.000001",
            "-3 mons 4 days",
            "25:00:00",
        ],
    ),
    "json": (
        "jsonb",
        [
            '{"a": 1, "b": [1, 2, {"c": null}]}',
            '[1, 2.50, "x"]',
            "null",
            '"text"',
            "1.0",
            "true",
            "{}",
            "[]",
            '{"a": {"b": "ü"}, "n": 12.5}',
            '{"a": "1", "t": "its"}',
        ],
    ),
    "ints": ("integer[]", ["{}", "{1}", "{1,2,3}", "{3,NULL,1}", "{NULL}", "{2,2,1}"]),
    "texts": ("text[]", ["{}", "{a}", '{a,b,"c d"}', '{"",NULL,"NULL"}', '{"its","\\"q\\"",ü}', "{b,a}"]),
    "uuid": (
        "uuid",
        [
            "00000000-0000-0000-0000-000000000000",
            "ffffffff-ffff-ffff-ffff-ffffffffffff",
            "12345678-1234-5678-1234-567812345678",
        ],
    ),
    "clock": ("time with time zone", ["00:00:00+00", "10:30:00.5+02", "09:30:00.5+01", "23:59:59-05:30"]),
    "bits": ("bit varying", ["", "0", "1", "0101", "11111111", "000000001"]),
    "bytes": ("bytea", ["", "\\x00", "\\xff00", "\\x616263", "\\xc3a9"]),
}
# Column names of the tables; some are in several, for USING and NATURAL.
TABLES: dict[str, tuple[int, dict[str, str]]] = {
    "wide": (
        14,
        {
            "id": "int",
            "s": "small",
            "i": "int",
            "b": "big",
            "n": "num",
            "d": "dec",
            "r": "real",
            "f": "float",
            "t": "text",
            "v": "vc",
            "c": "char",
            "o": "bool",
            "day": "date",
            "at": "ts",
            "zoned": "tz",
            "clock": "time",
            "span": "span",
            "j": "json",
            "ia": "ints",
            "ta": "texts",
            "u": "uuid",
            "x": "bytes",
            "tc": "clock",
            "bi": "bits",
        },
    ),
    "other": (
        9,
        {"id": "int", "i": "int", "t": "text", "n": "num", "day": "date", "f": "float", "o": "bool", "k": "int"},
    ),
    "few": (5, {"k": "int", "t": "text", "dd": "dec", "at": "ts"}),
}


def literal(kind: str, text: str) -> str:
    return f"'{text}'::{TYPES[kind][0]}"


def definitions(choose: random.Random) -> list[str]:
    """CREATE TABLE and INSERT, the same for both."""
    made = []
    for name, (count, columns) in TABLES.items():
        key = next(iter(columns))
        made.append(
            f"CREATE TABLE {name} ("
            + ", ".join(
                f"{column} {TYPES[kind][0]}{' PRIMARY KEY' * (column == key)}" for column, kind in columns.items()
            )
            + ")"
        )
        rows = []
        for row in range(1, count + 1):
            values = [str(row)]
            for kind in list(columns.values())[1:]:
                few = TYPES[kind][1]
                # small numbers often, so that rows of two tables meet
                text = choose.choice(few[:4] if kind == "int" and choose.random() < 0.6 else few)
                values.append("NULL" if choose.random() < 0.15 else f"'{text}'")
            rows.append(f"({', '.join(values)})")
        made.append(f"INSERT INTO {name} VALUES {', '.join(rows)}")
    return made
