"""The parts of the manual that `make docs` writes from the code."""
