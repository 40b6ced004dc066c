"""The messages that commands print after a change: what is true now, and what to do next.

Only a person at a terminal gets these messages. The output for scripts does not use them.
"""
