"""The immutable values and pure functions that all layers share."""
