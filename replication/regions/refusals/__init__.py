"""Changes that one region refuses from another: recording, showing and clearing refusals."""
