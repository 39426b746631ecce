# The declarations of this extension, each after those that it needs.
include "spilled.pxd"
include "transaction.pxd"
include "lock_owners.pxd"
include "key_transaction.pxd"
include "row_locks.pxd"
