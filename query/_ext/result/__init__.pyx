"""The fields of a result, and the cursor over its rows."""
include "fields.pyx"
include "cursor.pyx"
