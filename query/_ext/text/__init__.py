"""Values in texts: JSON, arrays and rows, hstore, label patterns, collation keys."""
