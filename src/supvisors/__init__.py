"""Supvisors joins many Supervisor instances into one cluster.

This module defines only the version, because supervisord imports it when it loads the plugin.
"""

__version__ = "3.0.0b4"
