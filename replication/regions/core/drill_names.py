"""The names that mark a bucket as that of a fail-over drill."""

DRILL_PREFIX = "rs3gw-drill-"
# No account can have this name, so no application's bucket is mistaken for a drill's.
DRILL_OWNER = "(drill)"
