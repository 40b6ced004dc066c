"""What commands need for things that belong to one node, such as disks and the audit log."""
