"""Programs for maintainers: they run the tests, measure, and write parts of the manual."""
