"""The lives of every CI run."""
