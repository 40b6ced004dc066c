"""Rewrites events and bucket policies for another region, as pure functions without I/O."""
