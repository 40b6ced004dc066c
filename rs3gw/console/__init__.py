"""The admin site: overview, navigation, and the pages about the node as a whole."""
