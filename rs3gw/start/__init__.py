"""Starts a node: gathers the evidence, asks for the verdict, and carries the verdict out."""
