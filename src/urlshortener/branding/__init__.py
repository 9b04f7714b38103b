"""The name, logo and color of the operator, which visitors see on the pages for short links."""
