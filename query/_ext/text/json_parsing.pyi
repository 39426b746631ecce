"""Converts JSON text to a document. It takes the usual texts only, and leaves all others to query/values/json.py."""

def is_usual(text: str) -> bool:
    """Whether read_usual() takes the text."""

def read_usual(text: str) -> object:
    """The document that the text means. None: that is null, or the text is not a usual one."""
