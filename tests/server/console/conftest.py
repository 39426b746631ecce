"""One browser for the tests of a module, on the server of that module's fixture `client`."""

import pytest

from tests.support.server.console import Browser


@pytest.fixture(scope="module")
def browser(client, tmp_path_factory):
    found = Browser(str(client.base_url).rstrip("/"), tmp_path_factory.mktemp("browser"))
    yield found
    found.driver.quit()
