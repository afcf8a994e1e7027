# The parts of Supervisor that Supvisors and its tests use. Supervisor has no types of its own.
# See "The type stubs" in docs/internals/supervisor.md.
