"""The backup of a lone node's index on its object disks, and the recovery from them."""
