"""Which errors tell a client of gRPC to try again."""

from __future__ import annotations

import pytest
from pyarrow import flight

from phantomdb.core.errors import GroupUnavailable
from phantomdb.frontends.flight.port import _as_status
from phantomdb.query.state.partial_commits import note_partial_commit


def test_a_lost_group_is_unavailable_only_before_a_commit() -> None:
    error = GroupUnavailable()
    with pytest.raises(flight.FlightUnavailableError), _as_status():
        raise error
    note_partial_commit(error)
    with pytest.raises(flight.FlightServerError, match="57000"), _as_status():
        raise error
