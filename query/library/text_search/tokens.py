"""The kinds of tokens that the parser finds, with the numbers, names and descriptions that SQL shows."""

from __future__ import annotations

KINDS = {
    1: ("asciiword", "Word, all ASCII"),
    2: ("word", "Word, all letters"),
    3: ("numword", "Word, letters and digits"),
    4: ("email", "Email address"),
    5: ("url", "URL"),
    6: ("host", "Host"),
    7: ("sfloat", "Scientific notation"),
    8: ("version", "Version number"),
    9: ("hword_numpart", "Hyphenated word part, letters and digits"),
    10: ("hword_part", "Hyphenated word part, all letters"),
    11: ("hword_asciipart", "Hyphenated word part, all ASCII"),
    12: ("blank", "Space symbols"),
    13: ("tag", "XML tag"),
    14: ("protocol", "Protocol head"),
    15: ("numhword", "Hyphenated word, letters and digits"),
    16: ("asciihword", "Hyphenated word, all ASCII"),
    17: ("hword", "Hyphenated word, all letters"),
    18: ("url_path", "URL path"),
    19: ("file", "File or path name"),
    20: ("float", "Decimal notation"),
    21: ("int", "Signed integer"),
    22: ("uint", "Unsigned integer"),
    23: ("entity", "XML entity"),
}


def named(names: str) -> frozenset[int]:
    return frozenset(kind for kind, (name, _) in KINDS.items() if name in names.split())


ASCII_WORDS = named("asciiword asciihword hword_asciipart")
OTHER_WORDS = named("word hword hword_part")
NUMBERS = named("sfloat version float int uint")
WHOLES = named("url numhword asciihword hword")  # whose parts follow as tokens of their own
SKIPPED = named("blank tag protocol entity")
