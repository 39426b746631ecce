"""Parts of the plan of a root field: conditions, groups, calls and parameters."""
