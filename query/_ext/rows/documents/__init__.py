"""Documents as rows: filters, indexes, scans, groups and writes."""
