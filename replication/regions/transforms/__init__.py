"""Changes keys, headers, bodies and policies on their way to a copy."""
