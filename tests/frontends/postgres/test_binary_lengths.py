"""A binary parameter of a wrong length has PostgreSQL's error."""

import psycopg
import pytest

import phantomdb

VALUES = "true 1 1::int8 1::float8 12345.5 now() gen_random_uuid() '1.1.1.1'::inet '010203040506'::macaddr B'101010101'"


@pytest.mark.slow
@pytest.mark.parametrize("value", VALUES.split())
def test_too_few_bytes_violate_the_protocol_and_too_many_are_malformed(db, value):
    with psycopg.connect(phantomdb.url(db)) as connection:
        run = connection.pgconn.exec_params
        result = run(f"SELECT {value}".encode(), [], result_format=1)
        data, types = result.get_value(0, 0), [result.ftype(0)]
        sent = [data] * 3 + [data[:size] for size in range(len(data))] + [data + b"\0"]
        states = [run(b"SELECT $1", [each], types, [1]).error_field(ord("C")) for each in sent]
    assert states == [None] * 3 + [b"08P01"] * len(data) + [b"22P03"]
