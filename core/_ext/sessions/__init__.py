"""What a session does around each statement of the general path."""
