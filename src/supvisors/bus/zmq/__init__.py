"""The bus of real hosts: ZeroMQ between every two agents."""
