"""The benchmarks whose results the documentation quotes: `make bench`."""
