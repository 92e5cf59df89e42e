"""GEOSHAPE fields: points and polygons, on a plane or on the globe."""
