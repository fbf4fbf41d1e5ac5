"""Tests the playbooks without hosts. make check-ansible runs this."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

from pretend import ADDRESSES, ANSIBLE, Run, status

sys.path.append(str(ANSIBLE / "roles/weedd/filter_plugins"))

import systemd_names  # noqa: E402

PROCESS = "Read when weedd started and when its files changed"
LOCKED_OUT = {PROCESS: {"stdout": "ActiveState=active\nExecMainStartTimestamp=@20\nchanged=10\nlocked out of /srv/1"}}
FACTS = {"weedd_turn": "on", "weedd_install": False, "weedd_moved": False, "weedd_blank": False,
         "weedd_host": {"stdout_lines": ["/usr/sbin/nft"]}}  # what check.yml records


class Case(unittest.TestCase):
    def play(self, *args, **more):
        run = Run(*args, **more)
        self.assertTrue(run.ok, run.output)
        return run


class Site(Case):
    def test_a_node_that_is_as_the_inventory_says(self):
        disks = [{"path": "/srv/my disk+1/100%", "mount": "/srv/my disk+1/"}, {"path": "/home/a-b/w", "mount": "/home/a-b"}]
        run = self.play("-e", "weedd_firewall=false", "-e", "weedd_wait=100", "-e", "weedd_drain_wait=100",
                        parts=["check", "firewall", "node", "drained", "copies"], hosts="abcd", leaving="c",
                        variables={"weedd_disks": disks, "weedd_rack": 7})
        self.assertEqual(run.did("Restart weedd"), [])
        config = run.did("Write the configuration")[0]["content"].splitlines()
        self.assertIn("join = " + json.dumps([ADDRESSES[host] for host in "abd"]), config)
        self.assertIn('rack = "7"', config)
        dropin = run.did("Write the drop-in for disks and keys")[0]["content"].splitlines()
        for line in (r"Wants=srv-my\x20disk\x2b1.mount", r"After=home-a\x2db.mount", 'ReadWritePaths="-/srv/my disk+1/100%%"',
                     "ReadWritePaths=-/home/a-b/w", "BindPaths=-/home/a-b/w"):
            self.assertIn(line, dropin)
        self.assertEqual(run.did("Write the firewall rules"), [])
        self.assertIn("/etc/systemd/system/nftables.service.d/weedd.conf", [t["path"] for t in run.did("Remove the firewall unit and rules")])
        for name, retries in ("Wait until weedd responds", 100), ("Wait until the leaving nodes are drained", 20), ("Turn all volumes in shards back into copies", 20):
            self.assertEqual(int(run.did(name)[0]["retries"]), retries, name)

    def test_no_filter_loses_the_order(self):
        """They keep it in ansible-core 2.14, so only a newer one would show the mistake."""
        for path in [*ANSIBLE.glob("roles/weedd/*/*.yml"), *ANSIBLE.glob("roles/weedd/*/*.j2")]:
            self.assertEqual(re.findall(r"\| *(?:\w*difference|union|intersect)\b", path.read_text()), [], path)

    def test_no_task_is_delegated_to_an_empty_name(self):
        """ansible-core 2.20 refuses that even for a task that it skips."""
        for path in ANSIBLE.glob("roles/weedd/tasks/*.yml"):
            for host in re.findall(r"delegate_to: (.*)", path.read_text()):
                self.assertTrue(host.startswith("localhost") or " or inventory_hostname" in host, "%s: %s" % (path.name, host))

    def test_every_command_for_a_master_gets_the_certificates(self):
        for path in ANSIBLE.glob("roles/weedd/tasks/*.yml"):
            for task in path.read_text().split("- name: "):
                self.assertTrue("--master" not in task or "environment: " in task, "%s: %s" % (path.name, task))

    def test_a_list_as_a_string_is_refused(self):
        run = Run("-e", "weedd_clients=10.0.0.0/8", parts=["check"])
        self.assertFalse(run.ok)
        self.assertIn("weedd_clients must be a list", run.output)

    def test_flushed_rules_come_back(self):
        run = self.play(parts=["firewall"], variables=FACTS)
        self.assertEqual(run.did("Load the rules, now and at every boot")[0]["state"], "reloaded")
        dropin = run.did("Write the drop-in for nftables")[0]["content"].splitlines()
        for step in "ExecStartPost", "ExecReload", "ExecStopPost":
            self.assertIn(step + "=-/usr/sbin/nft -f " + run.did("Write the firewall rules")[0]["dest"], dropin)


class NewDisk(Case):
    LACKS = {"ready": False, "disks": [{"dir": "/srv/1", "missing": True}]}

    def results(self, **nodes):
        return {**LOCKED_OUT, "Run weedd status": status(**nodes), "Wait until the other nodes are ready": status(**nodes)}

    def test_the_node_is_restarted_although_it_is_not_ready(self):
        run = self.play(parts=["node"], hosts="abc", variables=FACTS, results=self.results(a=self.LACKS))
        steps = ["Wait until the other nodes are ready", "Restart weedd", "Wait until nothing is missing"]
        self.assertEqual([task["name"] for task in run.tasks if task["name"] in steps], steps)

    def test_but_not_while_another_is_down(self):
        run = Run(parts=["restart"], hosts="abc", variables={"weedd_locked_out": True, "weedd_wait": 0},
                  results=self.results(a=self.LACKS, b={"alive": False}))
        self.assertFalse(run.ok)
        self.assertEqual(run.tasks[-1]["name"], "Wait until the other nodes are ready", run.output)

    def test_nor_while_the_names_of_s3_are_behind(self):
        for current in True, False:
            s3 = {"phase": "open", "members": [{"voter": True, "current": True}, {"voter": True, "current": current}]}
            run = Run(parts=["others"], hosts="abc", variables={"weedd_wait": 0}, results=self.results(s3=s3))
            self.assertEqual(run.ok, current, run.output)

    def test_an_added_disk_waits_until_nothing_is_missing(self):
        run = self.play(parts=["restart"], variables={"weedd_locked_out": True}, results=self.results())
        self.assertEqual([task["name"] for task in run.tasks[1:3]], ["Wait until nothing is missing", "Restart weedd"])


class Backups(Case):
    TLS = {"tls": {"cert": "/c.pem", "key": "/k%.pem", "ca": "/ca.pem"}}
    TIMER = {**FACTS, "weedd_backup": "/home/my backup", "weedd_backup_schedule": "Mon 03:00"}
    SET_UP = {"Look for a timer for backups that Ansible has set up": {"stat": {"exists": True}}}

    def lines(self, run, name):
        return run.did(name)[0]["content"].splitlines()

    def test_the_first_master_gets_the_timer(self):
        run = self.play(parts=["node", "backup_timer"], hosts="ab", variables={**self.TIMER, "weedd_settings": self.TLS})
        self.assertIn('backup_overdue = "36h"', self.lines(run, "Write the configuration"))
        self.assertEqual(self.lines(run, "Write the schedule for backups")[-2:], ["OnCalendar=", "OnCalendar=Mon 03:00"])
        self.assertEqual(self.lines(run, "Write the settings for backups")[1:], [
            "BACKUP_DIR='/home/my backup'", "BACKUP_MASTERS=https://localhost:9333", "BACKUP_KEEP='--keep-daily 7 --keep-last 3 --keep-weekly 4'",
            "WEED_HTTPS_CLIENT_CERT=/run/credentials/weedd-backup.service/client.pem",
            "WEED_HTTPS_CLIENT_KEY=/run/credentials/weedd-backup.service/client.key", "WEED_HTTPS_CLIENT_INSECURE_SKIP_VERIFY=true"])
        for line in 'RequiresMountsFor="/home/my backup"', "LoadCredential=client.key:/k%%.pem", 'BindPaths="/home/my backup"':
            self.assertIn(line, self.lines(run, "Write the drop-in for the backup service"))
        self.assertTrue(run.did("Enable and start the timer for backups")[0]["enabled"])

    def test_site_reaches_the_timer(self):
        run = self.play("-e", "weedd_backup=/b", "-e", "weedd_backup_schedule=daily", "site.yml")
        self.assertTrue(run.did("Check the schedule for backups") and run.did("Enable and start the timer for backups"), run.output)

    def test_another_host_loses_it(self):
        settings = {"master": {"backup_overdue": "8d"}}
        run = self.play(parts=["node", "backup_timer"], hosts="ab", results=self.SET_UP,
                        variables={**self.TIMER, "weedd_backup_host": "b", "weedd_settings": settings})
        self.assertEqual([line for line in self.lines(run, "Write the configuration") if "backup" in line], ['backup_overdue = "8d"'])
        self.assertTrue(run.did("Stop and remove the timer for backups"))

    def test_without_a_schedule_older_releases_can_read_the_configuration(self):
        run = self.play(parts=["node", "backup_timer"], variables={**FACTS, "weedd_backup": "/b"}, results=self.SET_UP)
        self.assertNotIn("backup", run.did("Write the configuration")[0]["content"])
        self.assertTrue(run.did("Stop and remove the timer for backups"))

    def test_the_playbooks_touch_one_host(self):
        run = self.play("-e", "weedd_backup=/b", "-e", "weedd_backup_host=b", "-e", "weedd_restore_at=2030-01-01T00:00:00Z", "backup.yml", "restore.yml",
                        hosts="ab", variables={"weedd_settings": {**self.TLS, "access": {"admin": [ADDRESSES["b"]]}}})
        self.assertEqual({task["host"] for task in run.tasks}, {"b"})
        masters = "https://%(a)s:9333,https://%(b)s:9333" % ADDRESSES
        save, restore = run.did("Run weedd backup")[0], run.did("Run weedd restore")[0]
        self.assertEqual(save["argv"][-5:], ["weedd", "backup", "/b", "--master", masters])
        self.assertEqual(restore["argv"][-6:], ["restore", "/b", "--master", masters, "--at", "2030-01-01T00:00:00Z"])
        for task in save, restore:
            self.assertEqual(task["env"], {"WEED_HTTPS_CLIENT_CA": "", "WEED_HTTPS_CLIENT_CERT": "/c.pem", "WEED_HTTPS_CLIENT_KEY": "/k%.pem"})

    def test_a_bucket_with_a_key(self):
        bucket = {**self.TIMER, "weedd_backup": "https://s3.example.org/b", "weedd_backup_credentials": "c.ini", "weedd_backup_age_key": "a.txt",
                  "weedd_backup_keep": {"last": 2}, "weedd_backup_prune": True}
        run = self.play(parts=["backup_timer", "backup", "restore"], variables=bucket)
        self.assertEqual(run.did("Prepare the backup directory"), [])
        self.assertEqual([(task["src"], task["dest"], task["mode"]) for task in run.did("Copy the key and the credentials for backups")],
                         3 * [("a.txt", "/etc/weedd/backup-age.key", "0600"), ("c.ini", "/etc/weedd/backup.credentials", "0600")])
        self.assertEqual(self.lines(run, "Write the drop-in for the backup service")[2:], [
            "[Unit]", "", "[Service]", "LoadCredential=backup-age.key:/etc/weedd/backup-age.key", "LoadCredential=backup.credentials:/etc/weedd/backup.credentials"])
        self.assertEqual(self.lines(run, "Write the settings for backups")[-2:], [
            "BACKUP_AGE_KEY=/run/credentials/weedd-backup.service/backup-age.key", "BACKUP_CREDENTIALS=/run/credentials/weedd-backup.service/backup.credentials"])
        flags = ["--age-key=/etc/weedd/backup-age.key", "--credentials=/etc/weedd/backup.credentials"]
        self.assertEqual(run.did("Run weedd backup")[0]["argv"][-4:], [*flags, "--keep-last", "2"])
        self.assertEqual(run.did("Run weedd restore")[0]["argv"][-2:], flags)

    def test_no_older_data_is_read(self):
        run = self.play(parts=["backup_timer", "backup"], variables={**self.TIMER, "weedd_backup_prove_days": 0})
        self.assertIn("BACKUP_PROVE_DAYS=0", self.lines(run, "Write the settings for backups"))
        self.assertEqual(run.did("Run weedd backup")[0]["argv"][-2:], ["--prove-days", "0"])

    def test_a_run_that_would_save_nothing_fails(self):
        for args, says in (("-e weedd_backup_host=c", "that is not leaving"), ("--limit b", "--limit leaves out a"),
                           ("-e weedd_backup=s3://b", "https://HOST/BUCKET")):
            run = Run(*args.split(), "backup.yml", hosts="abc", leaving="c", variables={"weedd_backup": "/b"})
            self.assertFalse(run.ok)
            self.assertIn(says, run.output)


class Names(unittest.TestCase):
    @unittest.skipUnless(shutil.which("systemd-escape"), "systemd is not installed")
    def test_units_are_named_as_systemd_does(self):
        paths = ["/", "/srv/disk1/", "//srv//./a", "/my disk", "/a+b", "/a-b_c:d.e", "/.a/.b", "/größe", "/a\\b%c@d"]
        want = subprocess.check_output(["systemd-escape", "--path", "--suffix=mount", *paths], text=True).split()
        self.assertEqual([systemd_names.mount_unit(path) for path in paths], want)

    def test_words(self):
        for text, want in ("-/a+b/", "-/a+b/"), ("/a:b", '"/a:b"'), ('/a"b\\c', r'"/a\"b\\c"'), ("/a'%", '"/a\'%%"'):
            self.assertEqual(systemd_names.word(text), want)


class Module(unittest.TestCase):
    def test_the_interpreter_of_the_inventory_runs_it(self):
        with tempfile.TemporaryDirectory() as tmp:
            python = pathlib.Path(tmp, "python")
            python.write_text("""#!/bin/sh\necho '{"by": "the chosen one"}'\n""")
            python.chmod(0o755)
            role = ANSIBLE / "roles/weedd"
            env = {**os.environ, "ANSIBLE_HOME": tmp, "ANSIBLE_REMOTE_TEMP": tmp, "ANSIBLE_MODULE_UTILS": str(role / "module_utils")}
            run = subprocess.run(["ansible", "localhost", "-M", role / "library", "-m", "seaweedfs", "-e", "ansible_python_interpreter=%s" % python],
                                 cwd=tmp, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
            self.assertIn("the chosen one", run.stdout, run.stderr)


@unittest.skipUnless(os.environ.get("ALL_PLAYBOOKS"), "set ALL_PLAYBOOKS=1; ansible/lab runs them on hosts")
class AllPlaybooks(Case):
    WEED = {"role": "server", "dirs": ["/srv/1"], "types": [""], "index": "", "port": 8080, "master_port": 9333, "data_center": "", "rack": "",
            "allow": [], "signs": ["write"], "lives": {"write": 10}, "others": [], "clients": [], "uid": 1, "gid": 1, "argv": ["weed"], "output": "/x"}
    FOUND = {"processes": [WEED], "before": [WEED], "clients": [], "weedd": [], "volumes": [], "free": {}}
    SEAWEEDFS = {
        "Find SeaweedFS's processes and volumes": FOUND, "Read the record of SeaweedFS's processes": FOUND, "Stop SeaweedFS": FOUND,
        "Read SeaweedFS's signing keys": {"signing": {"write": ["k"], "read": [""]}},
        "Look for volumes outside SeaweedFS's directories": {"matched": 0, "files": []},
        "Check for unfinished work (if this fails, start weedd again and let it finish)": {"matched": 0},
    }
    BLANK = {
        "Inspect the host": {"stdout": "inactive\nnone\nblank\naddress "},
        PROCESS: {"stdout": "ActiveState=inactive\nExecMainStartTimestamp=\nchanged=10"},
        "Find out which data directories exist": {"stat": {"exists": False}},
    }

    def test_each_reaches_its_aim(self):
        variables = {"weedd_disks": [{"path": "/srv/1/", "mount": "/srv"}]}
        for line, aim, more in [
            ("site.yml -e weedd_prometheus=localhost", "Write the targets", {}),
            ("site.yml --check --diff", "Install the package with apt", {"results": self.BLANK}),
            ("upgrade.yml -l a -e weedd_package=/weedd_2_amd64.deb", "Restart weedd", {"hosts": "abc"}),
            ("replace.yml", "Remove the leaving hosts from the masters", {"hosts": "ab", "leaving": "b"}),
            ("decommission.yml -l a,d", "Remove the keys", {"hosts": "abcd", "leaving": "d"}),
            ("backup.yml -e weedd_backup=/b", "Run weedd backup", {}),
            ("migrate.yml --check", "Run weedd config check", {"results": {**self.SEAWEEDFS, **self.BLANK}}),
            ("migrate.yml", "Stop SeaweedFS", {"results": {**self.SEAWEEDFS, **self.BLANK}}),
            ("migrate_back.yml", "Start SeaweedFS", {"results": self.SEAWEEDFS}),
        ]:
            with self.subTest(line):
                run = self.play(*line.split(), variables=variables, **more)
                self.assertTrue(run.did(aim), run.output)
                self.assertNotIn("DEPRECATION", run.output)
                # Only a host that was drained loses the names of S3, and only once it is no master.
                erased = [(before["name"], task["on"]) for before, task in zip(run.tasks, run.tasks[1:]) if task["name"] == "Delete the metadata of S3"]
                self.assertEqual(erased, [("Remove the leaving hosts from the masters", "d")] if line.startswith("decommission") else [])


if __name__ == "__main__":
    unittest.main()
