"""Documents as rows: filters, indexes, scans and groups."""
