"""Limits of work that must not block its thread, and the exceptions by which such work gives up."""
