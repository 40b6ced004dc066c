"""The simulations can fail: each finds rules that are broken on purpose."""
