"""Builds the release artifacts for `deploy/dist`."""
