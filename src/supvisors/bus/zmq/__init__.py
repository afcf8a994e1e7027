"""The ZeroMQ engine, which connects agents directly in a mesh or a star."""
