"""Locks between this version and nodes of 0.2.0, during a rolling upgrade. Those nodes know exclusive locks on keys,
and advisory locks; their tables have no weak locks."""
