"""Foreign keys between tables that are sharded by their tenant."""
