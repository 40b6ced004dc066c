"""What every node knows of the scheduled backups of its region; `rs3gw.backup` makes them."""
