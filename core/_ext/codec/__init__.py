"""Values as bytes: records, documents, and keys that sort like their values. Hash partitioning reads such keys."""
