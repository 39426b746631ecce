"""The work of the protocol for each message: frames, MessagePack, and a blocking connection."""
