"""The fields of a result, and the cursor over its rows."""
