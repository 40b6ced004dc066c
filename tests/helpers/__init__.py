"""What the tests of several folders share: servers, fixtures, clients and stand-ins."""
