"""`serve --traces`: where the spans of a server go. OpenTelemetry's own variables of the environment say the rest."""

from __future__ import annotations

from importlib.metadata import entry_points
from typing import TYPE_CHECKING

from phantomdb.core.errors import InvalidArgument

if TYPE_CHECKING:
    from opentelemetry.sdk.trace import TracerProvider


def provider_for(exporter: str) -> TracerProvider:
    """Raises InvalidArgument if no such exporter is installed."""
    installed = entry_points(group="opentelemetry_traces_exporter")
    name = "otlp_proto_http" if exporter == "otlp" else exporter
    if name not in installed.names:
        raise InvalidArgument(
            f"--traces: no exporter {exporter!r} is installed; pip install 'phantomdb[traces]' brings otlp and console"
        )
    from opentelemetry.sdk.resources import OTELResourceDetector, Resource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor

    named = OTELResourceDetector().detect().attributes.get("service.name")  # by either variable
    provider = TracerProvider(resource=Resource.create({"service.name": named or "phantomdb"}))
    provider.add_span_processor(BatchSpanProcessor(installed[name].load()()))
    return provider
