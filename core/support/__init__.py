"""Small tools that know nothing of databases: caches, options, cancellation, the machine."""
