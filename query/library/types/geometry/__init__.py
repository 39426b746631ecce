"""Geometry: the type point, and the extensions cube and earthdistance. Each value is stored as its text."""
