"""The commands of a database, which command() and the wire protocol share."""
