"""The region's bodies: where they belong, where they are, and how they are read and moved."""
