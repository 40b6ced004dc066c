"""Builds the timeline and the summary of where an object's copies are, without any I/O."""
