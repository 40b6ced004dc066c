"""Searches a bucket and adds up what takes its space, in short steps that the client repeats."""
