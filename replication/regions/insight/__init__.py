"""Reports for operators: rule previews, outage predictions, and whether copies are in sync."""
