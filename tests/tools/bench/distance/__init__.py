"""Benchmarks on a long line: `make bench WHAT=regions`."""
