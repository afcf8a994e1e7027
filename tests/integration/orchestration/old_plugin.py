"""A Supervisor plugin that removes the check before each fork, which version 2.0.0 lacks."""

from typing import Any

from supvisors.plugin.assembly import Assembly


def install(_supervisord: Any) -> object:
    """Change the Supvisors plugin. Return an RPC interface without methods."""
    assembly: Any = Assembly
    hello = assembly._hello
    assembly._hello = lambda self: {**hello(self), "has_fence_guard": False}
    assert hasattr(assembly, "_hook_fork_and_reap")
    assembly._hook_fork_and_reap = lambda _self: None
    return object()
