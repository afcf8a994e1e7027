"""Supvisors joins many Supervisor instances into one cluster.

This module defines only the version, because supervisord imports it when it loads the plugin.
"""

__version__ = "2.0.0"
