"""From a plan to rows: sessions, the optimizer, and two executors."""
