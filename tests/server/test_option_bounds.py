"""Every bound of a server's options at its edge."""

import pytest

from phantomdb.server import ServerOptions
from tests.support.options import bounded, check_bound


@pytest.mark.parametrize("item", bounded(ServerOptions), ids=lambda item: item.name)
@pytest.mark.parametrize("side", ["low", "high"])
def test_a_value_beyond_a_bound_is_refused_by_name(item, side):
    check_bound(ServerOptions, item, side)
