"""What a mirror's standby gets of a bucket's settings, and which changes wait for its admins."""
