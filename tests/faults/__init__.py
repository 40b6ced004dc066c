"""Real nodes keep their promises while processes, disks, networks and clocks fail."""
