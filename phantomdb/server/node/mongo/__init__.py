"""MongoDB's protocol on the node port."""
