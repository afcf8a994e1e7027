"""The XML-RPC namespace `supvisors` on supervisord's HTTP servers."""
