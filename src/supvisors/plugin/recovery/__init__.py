"""Saves the state that the next supervisord needs, and adopts what the previous one has left."""
