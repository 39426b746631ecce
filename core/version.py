"""The version of PhantomDB. The packaging reads it from here."""

__version__ = "0.5.0"
