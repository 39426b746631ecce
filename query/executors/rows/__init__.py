"""The row executor: short statements, row by row, without Arrow."""
