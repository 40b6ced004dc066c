"""What `rs3gw setup` decides, without I/O."""
