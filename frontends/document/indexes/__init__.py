"""Indexes of collections: their definitions, their names, and the choice of one for a filter."""
