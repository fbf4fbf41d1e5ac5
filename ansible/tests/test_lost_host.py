"""Tests what happens to the duties of a lost host, and to backups without their disk. make check-ansible runs this."""

import os
import pathlib
import subprocess
import tempfile
import unittest

from pretend import Run

LOOK = "Look at the disk for backups"
TRY = "Try the hosts with a duty that are leaving, or not in the inventory"
NIGHTLY = {"weedd_backup": "/mnt/backup/weedd", "weedd_backup_schedule": "daily"}
NO_SHARE = {LOOK: {"stdout": "system disk, new"}}
NO_ANSWER = {TRY: {"failed": True, "msg": "timed out waiting for ping module test"}}
# The system disk is 8:1. The variables name mount points.
FINDMNT = """#!/bin/sh
case $* in
*"--target $MOUNTED/"*) echo 8:17 ;;
*--target*) echo 8:1 ;;
*) [ "$*" = "--fstab --mountpoint $FSTAB" ] || [ "$*" = "--mountpoint $MOUNTED" ] ;;
esac
"""


class LostHost(unittest.TestCase):
    def refused(self, says: str, run: Run) -> None:
        self.assertFalse(run.ok, run.output)
        self.assertIn(says, run.output)
        self.assertLessEqual({task["name"] for task in run.tasks}, {"Create the key if it does not exist", "Find out whether weedd is running", LOOK, TRY})

    def test_backups_do_not_move_to_a_system_disk(self) -> None:
        for playbook in "replace.yml", "decommission.yml", "site.yml", "backup.yml":
            with self.subTest(playbook):
                self.refused("b is to make the backups, as the first master", Run(playbook, hosts="ab", leaving="a", variables=NIGHTLY, results=NO_SHARE))

    def test_a_share_that_is_not_mounted_is_named(self) -> None:
        self.refused("mount /mnt/backup", Run(parts=["duties"], variables=NIGHTLY, results={LOOK: {"stdout": "unmounted /mnt/backup"}}))

    def test_the_system_disk_can_be_chosen(self) -> None:
        run = Run("-e", "weedd_backup_on_system_disk=true", parts=["duties", "backup_timer_on"], variables=NIGHTLY, results=NO_SHARE)
        self.assertTrue(run.ok, run.output)
        self.assertIn("BACKUP_ON_SYSTEM_DISK=yes", run.did("Write the settings for backups")[0]["content"].splitlines())

    def test_backups_that_are_on_the_system_disk_go_on(self) -> None:
        run = Run(parts=["duties", "backup_timer_on"], variables=NIGHTLY, results={LOOK: {"stdout": "system disk, in use"}})
        self.assertTrue(run.ok, run.output)
        self.assertIn("are on the system disk of a", run.output)

    def test_a_limit_does_not_remove_the_only_timer(self) -> None:
        run = Run("--limit", "a", parts=["backup_timer"], hosts="ab", variables={**NIGHTLY, "weedd_backup_host": "b", "weedd_blank": False})
        self.assertTrue(run.ok and not run.tasks, run.output)

    def test_a_setting_that_names_the_lost_host_is_refused(self) -> None:
        for variables, says in [({"weedd_prometheus": "a"}, "weedd_prometheus: b"), ({"weedd_prometheus": "gone"}, "weedd_prometheus names gone"),
                                ({"weedd_balancers": ["a"], "weedd_s3": True, "weedd_tls": True}, "weedd_balancers lists a"),
                                ({**NIGHTLY, "weedd_backup_host": "a"}, "set weedd_backup_host")]:
            with self.subTest(says):
                self.refused(says, Run("replace.yml", hosts="ab", leaving="a", variables=variables, results=NO_ANSWER))

    def test_a_leaving_host_that_answers_may_keep_prometheus(self) -> None:
        run = Run(parts=["duties"], hosts="ab", leaving="b", variables={"weedd_prometheus": "b"})
        self.assertTrue(run.ok, run.output)
        self.assertEqual([task["on"] for task in run.did(TRY)], ["b"])

    def test_what_the_look_at_the_disk_finds(self) -> None:
        with tempfile.TemporaryDirectory() as tmp:
            share = pathlib.Path(tmp, "my share").resolve()
            share.mkdir()
            findmnt = pathlib.Path(tmp, "findmnt")
            findmnt.write_text(FINDMNT)
            findmnt.chmod(0o755)
            script = Run(parts=["backup_disk"], variables={"weedd_backup": str(share / "weedd")}).did(LOOK)[0]["cmd"]

            def look(fstab: object = "none", mounted: object = "none") -> str:
                env = {"PATH": tmp + ":" + os.environ["PATH"], "FSTAB": str(fstab), "MOUNTED": str(mounted)}
                return subprocess.check_output(["sh", "-c", script], env=env, text=True).strip()

            self.assertEqual(look(fstab=share, mounted=share), "mounted")
            self.assertEqual(look(fstab=share), f"unmounted {share}")
            self.assertEqual(look(), "system disk, new")
            (share / "weedd").mkdir()
            self.assertEqual(look(), "system disk, new")
            (share / "weedd/weedd-backup").touch()
            self.assertEqual(look(), "system disk, in use")
            self.assertEqual(look(fstab=share), f"unmounted {share}")


if __name__ == "__main__":
    unittest.main()
