"""Where the spans of a server go."""

from __future__ import annotations

import pytest

from phantomdb.server.traces import provider_for


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variables", "name"),
    [
        ({}, "phantomdb"),
        ({"OTEL_RESOURCE_ATTRIBUTES": "service.name=shop"}, "shop"),
        ({"OTEL_RESOURCE_ATTRIBUTES": "service.name=shop", "OTEL_SERVICE_NAME": "till"}, "till"),
    ],
)
def test_the_variables_of_opentelemetry_name_the_service(
    monkeypatch: pytest.MonkeyPatch, variables: dict[str, str], name: str
) -> None:
    for variable in ("OTEL_RESOURCE_ATTRIBUTES", "OTEL_SERVICE_NAME"):
        monkeypatch.setenv(variable, variables.get(variable, ""))
    provider = provider_for("console")
    provider.shutdown()
    assert provider.resource.attributes["service.name"] == name
