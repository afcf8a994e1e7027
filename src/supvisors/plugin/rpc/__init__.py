"""The namespace `supvisors` on supervisord's HTTP servers."""
