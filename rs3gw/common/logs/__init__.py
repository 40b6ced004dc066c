"""Log lines, traces and the audit trail, and the request ids that connect them."""
