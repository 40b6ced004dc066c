"""Changes that one region refuses from another, as both of them show and end that."""
