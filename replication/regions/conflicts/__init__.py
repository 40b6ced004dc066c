"""Conflicts between concurrent writes: strategies, and decisions by an operator."""
