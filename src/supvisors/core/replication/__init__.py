"""The assignment table, and the two ways of storing it: on a majority, or in JetStream."""
