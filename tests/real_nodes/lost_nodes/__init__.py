"""A region repairs what a lost node or a wrong clock has left."""
