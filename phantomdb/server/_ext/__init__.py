"""The work of a server for each request: the rounds of its loop, sending, and answers that need no Python."""
