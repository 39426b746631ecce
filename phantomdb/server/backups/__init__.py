"""Backups of a server: schedule.py makes them in the background, operations.py has the routes."""
