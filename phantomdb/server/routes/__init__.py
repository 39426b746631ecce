"""The routes of HTTP, and the forms of their answers."""
