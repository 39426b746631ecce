"""Passes over plans."""
include "walks.pyx"
include "gathering.pyx"
