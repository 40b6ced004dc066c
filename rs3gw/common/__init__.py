"""Provides the utilities that every other package may use. It has no database models.

The most used modules are `clock`, `database`, `errors`, `identity` (this node's name) and `slots`
(callbacks to higher layers). `web`, `rest` and `background_tasks` are the bases of admin pages,
REST operations and Celery tasks.
"""
