"""Reports whether copies are in sync: by destination, by rule and by version."""
