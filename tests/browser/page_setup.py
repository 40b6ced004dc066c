"""The password, timeout and start-up script of every page that a test opens."""

# For a machine that runs other tests too; only a test that fails waits so long.
TIMEOUT_MS = 120_000
PASSWORD = "open sesame 42"
LISTEN = """
window.complaints = [];
document.addEventListener("securitypolicyviolation", (event) => {
  window.complaints.push(event.violatedDirective + " " + event.blockedURI);
});
"""
