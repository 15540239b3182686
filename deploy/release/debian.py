"""Builds the Debian package with debhelper."""

import email.utils
import shutil
from pathlib import Path

from commands import run
from release import layout

FILES = {
    "deploy/debian": "debian",
    "LICENSE-MIT": "debian/copyright",
    "deploy/rollcall.toml": "files/etc/rollcall/rollcall.toml",
    "deploy/rollcall-backup": "files/usr/bin/rollcall-backup",
    "deploy/systemd": "files/lib/systemd/system",
}
COMPLETIONS = {
    "bash": "bash-completion/completions/rollcall",
    "zsh": "zsh/vendor-completions/_rollcall",
    "fish": "fish/vendor_completions.d/rollcall.fish",
}


def build(checkout: Path, binary: Path, notice: Path, version: str, work: Path, out: Path) -> None:
    source = work / "source"
    share = source / "files/usr/share"
    layout.copy(checkout, FILES, source)
    layout.copy(checkout, layout.DEBIAN_DOCS, share / "doc/rollcall")
    layout.copy_file(binary, source / "files/usr/bin/rollcall")
    shutil.copy(notice, share / "doc/rollcall")
    run(binary, "manual", share / "man/man1")
    for shell, path in COMPLETIONS.items():
        (share / path).parent.mkdir(parents=True)
        (share / path).write_text(run(binary, "completions", shell))
    # A tilde sorts a prerelease before its release.
    (source / "debian/changelog").write_text(
        f"rollcall ({version.replace('-', '~')}-1) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n"
        f" -- The Rollcall authors <>  {email.utils.formatdate()}\n"
    )
    run("debian/rules", "binary", cwd=source, env={"DEB_RULES_REQUIRES_ROOT": "no"})
    [package] = work.glob("*.deb")
    shutil.move(package, out)
