"""The list of things that can be wrong. `rs3gw.console.assessment` finds out which are."""
