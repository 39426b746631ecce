"""Updates: how a document changes."""
