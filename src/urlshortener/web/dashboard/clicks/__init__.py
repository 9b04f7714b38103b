"""Graphs, breakdowns and downloads of clicks, and the pages for tags, all links and comparisons."""
