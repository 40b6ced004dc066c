"""Declares background tasks, records their runs, and reports their state to other processes.

Begin with `declarations`, which has the decorator for a task. A task's result is defined in
`next_run`, and says when the task has to run again.
"""
