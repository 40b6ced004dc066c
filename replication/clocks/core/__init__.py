"""Decides whether a clock was corrected, and what the times were that it showed wrongly."""
