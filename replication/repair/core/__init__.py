"""Computes and words what repairs need, as pure functions without I/O.

The modules say how much room and time a repair takes, how many failures the data survives, and what
an operator should do next.
"""
