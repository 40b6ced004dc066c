"""The XML of notification configurations."""
