"""The command line for another node. It needs neither a node nor a database on this machine."""
