"""The definitions of the functions of dates, documents and texts that statements call for each value."""
