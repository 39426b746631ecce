"""Pipelines that run as plans of the core, or over few documents."""
