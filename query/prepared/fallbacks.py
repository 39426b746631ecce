"""The errors after which a prepared statement is run again in a more general way."""

from phantomdb.core._ext.support import GiveUp
from phantomdb.core.errors import PhantomError
from phantomdb.core.storage.sharding.router import NotNow
from phantomdb.query._ext.rows import TooManyRows
from phantomdb.query._ext.values import FieldMismatch

# After these the session runs the call, and raises the error in its final form if there is one. Python's own classes
# among them come from values alone: a number out of range, half a surrogate pair.
FALLBACK_ERRORS = (GiveUp, PhantomError, FieldMismatch, TooManyRows, ArithmeticError, UnicodeEncodeError)

# After these a server's loop leaves the call to a thread, which may wait for the disk or another node.
AT_ONCE_ERRORS = (*FALLBACK_ERRORS, NotNow, MemoryError, RecursionError)
