"""The one way in which rows change."""
