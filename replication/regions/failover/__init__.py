"""Making a region the main region of the buckets that it has in common with another, and drills."""
