"""Keeps supervisord's main loop responsive: it must neither sleep nor block while work is due."""
