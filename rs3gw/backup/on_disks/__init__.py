"""The backup of a node's index on its object disks, and the recovery from them."""
