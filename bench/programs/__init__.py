"""Times every interface with many programs, beside plain Supervisor. See `make bench-programs`."""
