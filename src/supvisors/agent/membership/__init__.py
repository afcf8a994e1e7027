"""Adds hosts to the cluster, and checks that a host can become a director."""
