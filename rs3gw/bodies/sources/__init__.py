"""The places that may have the bytes of a body, and the order in which they are asked."""
