"""The demo, and the commands of the README."""
