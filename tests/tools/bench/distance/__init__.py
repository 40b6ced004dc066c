"""Benchmarks on a long line: `make bench-regions`."""
