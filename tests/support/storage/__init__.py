"""Models, workloads and damaged disks for tests of the store."""
