"""Hash partitioning: where a key lies, batches on their way, and an engine that serves other nodes."""
