"""Parses and checks what uploads bring: forms, archives, headers and the checksums of parts."""
