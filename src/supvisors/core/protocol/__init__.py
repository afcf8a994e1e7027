"""The interface of the core: its inputs, outputs, messages to peers and stored records."""
