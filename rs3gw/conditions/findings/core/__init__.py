"""Ranks findings and words the headline of the overview, without I/O."""
