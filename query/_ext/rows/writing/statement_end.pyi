"""The work that is possible only after all row changes of a statement."""

from .row_writer import RowWriter, Unfinished

def has_work(unfinished: Unfinished) -> bool:
    """Whether a writer has left anything for finish()."""

def finish(writer: RowWriter) -> int:
    """Does what a statement's writers have left unfinished; `writer` is one of them. Raises UniqueViolation,
    ForeignKeyViolation, and the errors of cascades and triggers."""
