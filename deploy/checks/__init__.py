"""The checks of `deploy/check` and `deploy/check-release`."""
