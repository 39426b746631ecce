"""The reader for usual templates of to_timestamp() agrees with the one that knows all."""

import random
from datetime import UTC

import pytest

from phantomdb.query.library.functions.templates import parsing
from phantomdb.query.library.functions.templates.usual_templates import usual_reader

NUMBERS = ["01", "02", "12", "7", "11", "10", "00", "30"]
FIELDS = [
    {"YYYY": ["2024", "1999", "0024", "0000", "24"]},
    {"MM": NUMBERS, "Mon": ["Feb", "DEC", "June"], "month": ["may", "March"]},
    {"DD": NUMBERS, "dd": NUMBERS, "FMDD": NUMBERS, "DDth": NUMBERS},
    {"HH24": NUMBERS},
    {"MI": NUMBERS},
    {"SS": [*NUMBERS, "60"]},
    {"MS": ["012", "5"], "US": ["000120", "12"]},
]
SEPARATORS = ["", "", "-", "/", " ", ", ", " - ", "  ", '"T"', ' "at" ', ' -"T"', '- "T"', "+", '"1"']


@pytest.mark.slow
def test_both_readers_agree(monkeypatch):
    monkeypatch.setattr(parsing, "usual_reader", lambda _template: lambda _text: None)
    chance, usual_count = random.Random(1), 0
    for _ in range(1500):
        fields = FIELDS[: chance.randint(2, len(FIELDS))]
        template = chance.choice(SEPARATORS)
        text = template.replace('"', "")
        for field in chance.sample(fields, len(fields)):
            pattern, separator = chance.choice(list(field)), chance.choice(SEPARATORS)
            template += pattern + separator
            text += chance.choice(field[pattern]) + separator.replace('"', "")
        if (local := usual_reader(template)(text)) is not None:
            assert parsing.parse_timestamp(text, template) == local.replace(tzinfo=UTC), (text, template)
            usual_count += 1
    assert usual_count > 100
