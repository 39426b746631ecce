"""The keys of a set of intents that have left memory."""
