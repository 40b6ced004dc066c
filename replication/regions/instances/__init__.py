"""Shows the instances of regions that run twice, and lets a person choose one."""
