"""This host's part of `cluster update`: loads changed definitions, checks them and reverts them."""
