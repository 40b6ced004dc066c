"""The stored map of bodies, what a change of it costs, and nodes under maintenance."""
