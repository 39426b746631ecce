"""Stages of aggregation pipelines: their compiler, their order, and a module for each family."""
