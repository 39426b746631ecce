"""Documents as rows of a table, inside one transaction."""
