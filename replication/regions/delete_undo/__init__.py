"""The worker's part in `kept_deletes`: it counts waves, undoes them and releases them."""
