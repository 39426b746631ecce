"""The protocol's work for each message, in Cython: frames, MessagePack, and answers that need no Python."""
