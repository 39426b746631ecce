"""Transactions across groups under simulated faults: the real protocol, consensus and engine, on disks in memory."""
