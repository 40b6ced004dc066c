"""The texts that commands print after a change: one sentence and the next step.

`outcome` defines such a text, the modules named `of_*` list the texts by subject, and
`outcome_table` finds the text of a command.
"""
