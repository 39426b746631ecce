"""The extensions that only the library uses."""
