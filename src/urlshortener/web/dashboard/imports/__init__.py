"""The pages that create many links from a table."""
