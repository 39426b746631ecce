"""What a frontend is, how it finds others, and what a server gives to one that has a protocol."""

from phantomdb.plugin._names import publish

__all__, __getattr__ = publish(
    globals(),
    {
        "phantomdb.core.frontends": "frontend, installed",
        "phantomdb.core.frontends.interfaces": """
        Connection, Conversation, Frontend, Greeting, Host, HostedFrontend, RequestKind, Scram, WireFrontend""",
        "phantomdb.core.frontends.services": "Inliner, Interpreter, Validator, service",
        "phantomdb.core.support.bounded": "Bounded",
        "phantomdb.core.support.hints": "lead as add_hints",
        "phantomdb.core.support.structs": "PublicStruct",
        "phantomdb.core.version": "__version__",
    },
)
