"""Installs the Debian package in a container with systemd, and follows the manual."""

from pathlib import Path
from typing import Any

from checks.images import SYSTEMD_IMAGE
from checks.podman import podman
from commands import TIMEOUT_S, until

CONTAINER = "systemd"
CONFIG = "/etc/rollcall/rollcall.toml"
DATA = "/var/lib/rollcall"
BACKUPS = "/var/lib/rollcall-backups"
NOT_UPLOADED = "users-not-uploaded.backup.gz"
# The unit can write nowhere else.
RCLONE_CONF = f"[store]\ntype = alias\nremote = {BACKUPS}/uploads\n"


def shell(script: str, container: str = CONTAINER, **options: Any) -> str:
    return podman("exec", container, "bash", "-euo", "pipefail", "-c", script, timeout=TIMEOUT_S, **options)


def show(unit: str, name: str) -> str:
    return shell(f"systemctl show --value --property={name} {unit}")


def wait_for_journal(unit: str, text: str) -> None:
    def journal() -> str:
        return shell(f"journalctl -u {unit}")

    until(lambda: text in journal(), lambda: f"{text!r} is not in the journal:\n{journal()}")


def wait_healthy() -> None:
    assert "healthy, 1 of 1 nodes up, no spare" in shell("rollcall status --wait 1m")


def backups() -> list[str]:
    return shell(f"find {BACKUPS} -maxdepth 1 -type f -printf '%f\\n'").split()


def edit_backup_unit(environment: str) -> None:
    """Does what `systemctl edit` does."""
    directory = "/etc/systemd/system/rollcall-backup.service.d"
    shell(f"mkdir -p {directory}; printf '[Service]\\nEnvironment={environment}\\n' >{directory}/override.conf")
    shell("systemctl daemon-reload")


def installation() -> None:
    shell("apt-get install --yes /rollcall.deb")
    assert show("rollcall", "ActiveState") == "inactive", "the installation started the node"
    shell("systemctl enable --now rollcall")
    wait_healthy()
    shell("rollcall connect alice <<<quit")
    # In a container with too few privileges, systemd skips the sandbox without an error.
    pid = show("rollcall", "MainPID")
    assert shell(f"findmnt --task {pid} --noheadings --output VFS-OPTIONS /").startswith("ro"), "/ is writable"
    shell("systemctl reload rollcall")
    wait_for_journal("rollcall", 'action="reload"')


def restarts() -> None:
    """The node restarts after a crash, and after an upgrade of the package."""
    for script in ("systemctl kill --signal=KILL rollcall", "dpkg --install /rollcall.deb"):
        before = show("rollcall", "MainPID")
        shell(script)
        wait_healthy()
        assert show("rollcall", "MainPID") != before, f"no restart after: {script}"


def backup() -> None:
    shell("systemctl enable --now rollcall-backup.timer; systemctl restart rollcall-backup")
    assert show("rollcall-backup.timer", "SubState") == "waiting"
    [name] = backups()
    assert ": 1 users" in shell(f"gzip -dc {BACKUPS}/{name} | rollcall restore --check -")


def failed_backup() -> None:
    """A failed run waits for its retry, and `systemctl restart` does not."""
    shell(f"rm {BACKUPS}/*; systemctl stop rollcall")
    shell("systemctl restart rollcall-backup", status=1)
    assert show("rollcall-backup", "SubState") == "auto-restart"
    wait_for_journal("rollcall-backup", "127.0.0.1:7700")
    assert not backups(), backups()
    shell("systemctl start rollcall")
    wait_healthy()
    shell("systemctl restart rollcall-backup")
    assert len(backups()) == 1, backups()

    edit_backup_unit("BACKUP_KEEP_DAYS=0")
    shell("systemctl restart rollcall-backup", status=1)
    assert show("rollcall-backup", "SubState") == "failed", "invalid configuration is retried"


def failed_upload() -> None:
    edit_backup_unit("BACKUP_REMOTE=store:")
    shell("systemctl restart rollcall-backup", status=1)
    assert NOT_UPLOADED in backups(), backups()
    shell(f"echo '{RCLONE_CONF}' >rclone.conf; install -g rollcall -m 0640 rclone.conf /etc/rollcall/")
    shell("systemctl restart rollcall-backup")
    wait_for_journal("rollcall-backup", "uploaded users-")
    assert NOT_UPLOADED not in backups(), backups()
    assert ": 1 users" in shell(f"gzip -dc {BACKUPS}/uploads/* | rollcall restore --check -")


def empty_configuration() -> None:
    """The node exits with 2, is not restarted, and creates no cluster in any directory."""
    files = f"find {DATA} -printf '%p %s %T@\\n' | sort"
    shell("systemctl stop rollcall")
    before = shell(files)
    shell(f"cp {CONFIG} /saved.toml; truncate --size=0 {CONFIG}; systemctl start rollcall")
    until(lambda: show("rollcall", "ActiveState") == "failed", lambda: shell("journalctl -u rollcall --lines=20"))
    assert (show("rollcall", "ExecMainStatus"), show("rollcall", "NRestarts")) == ("2", "0")
    assert shell(files) == before, "the start changed the data directory"
    shell(f"cp /saved.toml {CONFIG}; systemctl start rollcall")
    wait_healthy()
    assert ": 1 users" in shell("rollcall backup - | rollcall restore --check -")


def purge() -> None:
    shell("apt-get purge --yes rollcall")
    shell("pgrep --exact rollcall", status=1)
    assert show("rollcall-backup.timer", "ActiveState") == "inactive"
    shell(f"test ! -e {DATA}")
    assert backups(), "the purge deleted the backups"


def boot(container: str, cgroup: str, *options: str) -> None:
    # systemd needs the capabilities to set up the units' sandboxes.
    systemd = ["--systemd=always", "--cap-add=SYS_ADMIN,SYS_PTRACE", f"--cgroup-parent={cgroup}"]
    podman("run", "--detach", "--name", container, *systemd, *options, SYSTEMD_IMAGE)
    until(lambda: shell("systemctl is-active multi-user.target || true", container) == "active", lambda: "no boot")


def debian_package(artifacts: Path, work: Path, cgroup: str) -> None:
    [package] = artifacts.glob("*.deb")
    boot(CONTAINER, cgroup, "--network=none", f"--volume={package}:/rollcall.deb:ro")
    try:
        for step in (installation, restarts, backup, failed_backup, failed_upload, empty_configuration, purge):
            step()
            print(f"ok       systemd: {step.__name__}")
    finally:
        (work / "journal.log").write_text(shell("journalctl"))
