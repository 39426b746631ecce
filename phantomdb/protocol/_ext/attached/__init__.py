"""An engine that reads another process's store in place, and the service through which it commits there."""
