"""The kernels of dates give the results and the errors of the datetime module's arithmetic, in any zone."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from random import Random

import pytest

from phantomdb.query import context
from phantomdb.query._ext.values import KERNELS, NumericSource, interval_key, write_time
from phantomdb.query._ext.values import kernels as dates
from phantomdb.query.library.functions.templates.formatting import PATTERNS, formatted
from phantomdb.query.values import Interval
from phantomdb.query.values.infinite import infinite
from tests.support.oracles import date_formats
from tests.support.oracles import dates as oracle
from tests.support.oracles.outcomes import assert_same

pytestmark = pytest.mark.seeds(3)

# The limits of the years, and days on which a zone's clocks or its calendar jump.
EDGES = ["0001-01-01", "9999-12-31", "2024-03-10", "2024-11-03", "2011-12-30", "2024-02-29", "2021-01-01", "2018-11-04"]
UNITS = [*dates.UNITS, "DAY", "Epoch", "fortnight"]
FLOATS = [*map(float, "0 1 -1 0.5 1.5 3 1e300 1e-300 nan inf -inf -62135596800 253402300800 1.0000005".split())]


@pytest.fixture(autouse=True, params=["UTC", "America/New_York", "Pacific/Apia", "America/Sao_Paulo", "<+0530>-05:30"])
def zone(request):
    with context.use(context.StatementContext(timezone=request.param)):
        yield context.current().zone


def timestamp(chance: Random) -> datetime:
    if chance.random() < 0.03:
        return infinite(True, False, chance.choice([-1, 1]))
    clock = timedelta(microseconds=chance.choice([0, chance.randrange(86_400_000_000), chance.randrange(10**10)]))
    if chance.random() < 0.4:
        return datetime.fromisoformat(chance.choice(EDGES)) + clock
    return datetime.fromordinal(chance.choice([chance.randint(1, 3_652_059), chance.randint(720_000, 745_000)])) + clock


def interval(chance: Random) -> Interval:
    limits = [(0, 14, 2000, 2**31 - 1), (0, 2, 70, 10**8), (0, 10**6, 10**11, 2**63 - 1)]
    return Interval(*[chance.randint(-most, most) for each in limits for most in chance.choices(each, (5, 5, 5, 1))])


def test_arithmetic(seed, zone):
    chance = Random(seed)
    for _ in range(200):
        a, b, span = timestamp(chance), timestamp(chance), interval(chance)
        first, second = a.replace(tzinfo=UTC), b.replace(tzinfo=UTC)
        assert_same(dates.to_local, oracle.to_local, first)
        assert_same(dates.local_date, lambda value: oracle.to_local(value).date(), first)
        assert_same(dates.in_utc, oracle.in_utc, a, zone)
        assert_same(dates.add, oracle.add, a, span)
        assert_same(dates.add, oracle.add_to_timestamptz, first, span)
        assert_same(
            dates.subtract, lambda value, span: oracle.add_to_timestamptz(value, oracle.negate(span)), first, span
        )
        assert_same(dates.add, lambda day, span: oracle.add(oracle.midnight(day), span), a.date(), span)
        assert_same(dates.add_days, oracle.add_days, a.date(), span.days)
        assert_same(dates.difference, oracle.difference, a, b)
        assert_same(dates.age, oracle.age, a, b)
        assert_same(dates.age, lambda a, b: oracle.age(oracle.to_local(a), oracle.to_local(b)), first, second)
        assert_same(dates.write_interval, str, span)
    assert_same(dates.write_interval, str, span._replace(microseconds=-(2**63)))


def test_intervals_and_epochs(seed):
    chance = Random(seed)
    for _ in range(150):
        a, b, moment, origin = interval(chance), interval(chance), timestamp(chance), timestamp(chance)
        number = chance.choice([*FLOATS, *[chance.uniform(-1, 1) * 10 ** chance.randint(-2, 12)] * len(FLOATS)])
        for name, *arguments in [
            ("sum_of", a, b),
            ("negate", a),
            ("multiply", a, number),
            ("divide", a, number),
            ("interval", *[part * chance.choice([1, 2]) for part in a]),
            ("from_epoch", number),
            ("date_bin", a._replace(months=chance.choice([0, 0, a.months])), moment, origin),
            ("date_bin", Interval(0, abs(a.days), 1), moment.replace(tzinfo=UTC), origin.replace(tzinfo=UTC)),
        ]:
            assert_same(getattr(dates, name), getattr(oracle, name), *arguments)
        assert interval_key(a) == (a.months * 30 + a.days) * 86_400_000_000 + a.microseconds
        assert write_time(moment.time()) == moment.strftime("%H:%M:%S.%f").rstrip("0").rstrip(".")


def test_fields(seed):
    chance = Random(seed)
    extract, extract_time, extract_interval = (
        NumericSource(function, KERNELS["numeric"])
        for function in (dates.extract, dates.extract_time, dates.extract_interval)
    )
    for _ in range(400):
        unit, local = chance.choice(UNITS), timestamp(chance)
        assert_same(extract, oracle.extract_date, unit, local.date())
        assert_same(extract, oracle.extract_timestamp, unit, local)
        assert_same(extract, oracle.extract_timestamptz, unit, local.replace(tzinfo=UTC))
        assert_same(extract_time, oracle.extract_time, unit, local.time())
        assert_same(extract_interval, oracle.extract_interval, unit, interval(chance))
        assert_same(dates.truncate, oracle.truncate_timestamp, unit, local)
        assert_same(dates.truncate, oracle.truncate_timestamptz, unit, local.replace(tzinfo=UTC))


def test_templates(seed):
    chance = Random(seed)
    for _ in range(400):
        pieces = [["", "", "FM", "TM"], PATTERNS, ["", "", "th", "TH", " ", '"é"']] * chance.randint(0, 2)
        template, local = "".join(map(chance.choice, pieces)), timestamp(chance)
        assert_same(formatted, date_formats.format_timestamp, local, template)
        assert_same(formatted, date_formats.format_timestamptz, local.replace(tzinfo=UTC), template)
        assert_same(formatted, date_formats.format_time, local.time(), template)
        assert_same(formatted, date_formats.format_interval, interval(chance), template)
