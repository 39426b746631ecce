"""Subscriptions: the hub that follows commits, and the queries that it keeps up to date."""
