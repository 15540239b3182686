"""Tests the advisory check with the real cargo-deny, against a local database."""

import tempfile
import unittest
from pathlib import Path

from advisory_db import create_database, run_stage


class Advisories(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def assert_stage(self, stage: str, status: int, expected: str) -> None:
        result = run_stage(self.directory, stage)
        assert result.returncode == status, result.stdout
        assert expected in result.stdout, result.stdout

    def test_ignored_advisories_and_those_of_other_crates_pass(self) -> None:
        create_database(self.directory, {"RUSTSEC-2026-9999": "not-a-dependency"})
        self.assert_stage("deny", 0, "advisories ok")

    def test_an_advisory_for_a_dependency_fails(self) -> None:
        create_database(self.directory, {"RUSTSEC-2026-9999": "serde"})
        self.assert_stage("deny", 1, "serde is unmaintained")

    def test_a_malformed_database_fails(self) -> None:
        create_database(self.directory, {}, template="not an advisory")
        self.assert_stage("deny", 1, "failed to load advisory database")

    def test_deny_skips_an_unreachable_database(self) -> None:
        self.assert_stage("deny", 0, "NOT RUN: advisories")

    def test_advisories_fails_on_an_unreachable_database(self) -> None:
        self.assert_stage("advisories", 1, "failed to fetch advisory database")
