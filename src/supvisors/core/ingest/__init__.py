"""Applies process snapshots and records from the local tap and from the streams of peers."""
