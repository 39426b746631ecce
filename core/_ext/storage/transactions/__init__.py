"""Transactions: their reads, writes, row locks and commits, also those that exceed memory."""
