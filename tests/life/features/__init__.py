"""Each file has the steps, episodes, advice and laws of one feature."""
