"""The list of links, the page of a link, and the pages that change many links."""
