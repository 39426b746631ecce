"""Values in texts: JSON, arrays and rows, collation keys."""
