"""What this region has agreed with others, as the features above read it."""
