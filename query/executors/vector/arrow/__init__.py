"""Between rows and Arrow's columns."""
