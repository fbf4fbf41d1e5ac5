"""Tests S3 alone, TLS, the floating address, balancers and the names of nodes without hosts. make check-ansible runs this."""

import json
import pathlib
import re
import runpy
import subprocess
import tempfile
import unittest
from typing import Any, Dict, List

from pretend import ADDRESSES, ANSIBLE, Run, status

CONFIGURE = "Write the configuration"
FLOATING = {"weedd_floating_address": "10.0.0.50", "weedd_s3": True}
SET_UP = ["floats 10.0.0.50", "floating runs", "can float", "has 10.0.0.3/24"]


def lines(run: Run, task: str, argument: str = "content") -> List[str]:
    return [line.strip() for line in run.did(task)[0][argument].splitlines()]


class Case(unittest.TestCase):
    def setUp(self) -> None:
        tmp = tempfile.TemporaryDirectory()
        self.addCleanup(tmp.cleanup)
        self.tls = pathlib.Path(tmp.name, "tls")
        self.safe = {"weedd_key_file": tmp.name + "/cluster.key", "weedd_s3_only": True, "weedd_tls": True}

    def certificates(self, action: str, *args: str) -> str:
        key = (self.tls / "ca.key").read_text() if action == "host" else ""
        return subprocess.run([ANSIBLE / "roles/weedd/files/certificates", action, self.tls, *args],
                              input=key, capture_output=True, text=True, check=True).stdout


class Certificates(Case):
    def test_one_is_issued_only_if_the_old_one_will_not_do(self) -> None:
        self.assertEqual([self.certificates("authority") for _ in range(2)], ["ca.pem\n", ""])
        self.assertEqual([self.certificates("host", "a", "10.0.0.1") for _ in range(2)], ["hosts/a.pem\n", ""])
        host = ["host", "a", "10.0.0.2", "s3.example.org"]
        first_key = (self.tls / "hosts/a.key").read_bytes()
        self.assertTrue(self.certificates(*host), "another address")
        self.assertEqual((self.tls / "hosts/a.key").read_bytes(), first_key)
        subprocess.run("openssl verify -x509_strict -purpose sslserver -CAfile ca.pem -verify_ip 10.0.0.2 -verify_hostname s3.example.org hosts/a.pem".split(),
                       cwd=self.tls, capture_output=True, check=True)
        for key in self.tls.rglob("*.key"):
            self.assertEqual(key.stat().st_mode & 0o077, 0, key)

        short = subprocess.run("openssl req -x509 -key hosts/a.key -subj /O=a -CA ca.pem -CAkey ca.key -days 100".split(),
                               cwd=self.tls, capture_output=True, check=True).stdout
        (self.tls / "hosts/a.pem").write_bytes(short)
        self.assertTrue(self.certificates(*host), "it ends soon")

        (self.tls / "ca.pem").unlink()
        self.certificates("authority")
        self.assertTrue(self.certificates(*host), "another authority")

    def test_a_lost_authority_is_not_replaced(self) -> None:
        run = Run("site.yml", variables=self.safe, results={"Read the authority that the host has": {"content": "b2xk"}})
        self.assertFalse(run.ok or run.did("Create the authority if it does not exist"))
        self.assertIn("has another authority", run.output)


class HostDisks(Case):
    DISKS = {"weedd_host_disks": ["/srv/weedd/disk1", "/srv/weedd/disk2", "/mnt/disk3"]}

    def test_the_files_name_the_disks_and_no_other_node(self) -> None:
        run = Run(parts=["check", "firewall", "node"], variables=self.DISKS)
        self.assertTrue(run.ok, run.output)
        self.assertIn("disks = " + json.dumps(self.DISKS["weedd_host_disks"]), lines(run, CONFIGURE))
        self.assertNotIn("[gossip]", lines(run, CONFIGURE))
        self.assertNotIn('name = "a"', lines(run, CONFIGURE))
        self.assertEqual(lines(run, "Write the drop-in for disks and keys")[-2:], ["[Service]", "ReadWritePaths=-/mnt/disk3"])
        self.assertIn("udp dport 9400-9531 drop", lines(run, "Write the firewall rules"))

    def test_such_a_store_does_not_become_another(self) -> None:
        run = Run(parts=["check"], results={"Inspect the host": {"stdout": "active\n1\nused\naddress \nruns disks"}})
        self.assertFalse(run.ok)
        self.assertIn("List its mount points in weedd_host_disks", run.output)

    def test_a_store_that_has_grown_is_left_alone(self) -> None:
        run = Run(parts=["check"], variables=self.DISKS, results={"Find the leader": status()})
        self.assertFalse(run.ok)
        self.assertIn("This store has other hosts", run.output)


class Alerts(Case):
    URLS = ["https://ntfy.example.org/s3cret", "smtp://me:s3cret@mail.example.org?from=a@b.org&to=c@d.org"]
    ALERTS = {"weedd_alerts_to": URLS, "weedd_alerts_heartbeat": "https://s3cret.org", "weedd_alerts_name": "x"}
    FILES = ["/etc/weedd/ansible-%s.url" % name for name in ("alerts-1", "alerts-2", "heartbeat")]
    WRITE, DELETE = "Write the URLs for alerts", "Delete the URLs for alerts that are no longer listed"

    def test_the_urls_are_checked_and_go_only_into_private_files(self) -> None:
        run = Run("-v", parts=["check", "node"], variables=self.ALERTS)
        self.assertTrue(run.ok, run.output)
        self.assertIn("to = " + json.dumps(self.URLS), lines(run, CONFIGURE + " to check"))
        for line in "[alerts]", "to = " + json.dumps(self.FILES[:2]), 'heartbeat = "%s"' % self.FILES[2], 'name = "x"':
            self.assertIn(line, lines(run, CONFIGURE))
        self.assertNotIn("s3cret", run.output + run.did(CONFIGURE)[0]["content"])
        urls = [*self.URLS, "https://s3cret.org"]
        self.assertEqual([(task["dest"], task["content"], task["mode"]) for task in run.did(self.WRITE)],
                         [(path, url + "\n", "0640") for path, url in zip(self.FILES, urls)])
        self.assertEqual([word for word in run.did(self.DELETE)[0]["argv"] if word in self.FILES], self.FILES)

    def test_only_masters_get_them(self) -> None:
        run = Run(parts=["check", "node"], variables={**self.ALERTS, "weedd_roles": ["volume"]})
        self.assertNotIn("[alerts]", lines(run, CONFIGURE))
        self.assertEqual(run.did(self.WRITE), [])


class Store(Case):
    def test_the_other_hosts_get_their_rights(self) -> None:
        self.certificates("authority")
        run = Run("site.yml", others="cd", results={"Look for HAProxy": {"stat": {"exists": True}}}, variables={
            **self.safe, "weedd_balancers": ["c"], "weedd_prometheus": "d", "weedd_clients": ["10.1.0.0/16"],
            "weedd_settings": {"access": {"monitor": ["10.9.9.9"]}}})
        self.assertTrue(run.ok, run.output)
        for line in 'name = "a"', "s3_only = true", "[s3]", "[tls]", 'proxies = ["%(c)s"]' % ADDRESSES, 'monitor = ["10.9.9.9", "%(d)s"]' % ADDRESSES:
            self.assertIn(line, lines(run, CONFIGURE))
        self.assertIn("elements = { 10.1.0.0/16, %(c)s, %(d)s }" % ADDRESSES, lines(run, "Write the firewall rules"))
        self.assertEqual([task["argv"][4:6] for task in run.did("Issue the certificates of the hosts")], [[h, ADDRESSES[h]] for h in "ac"])
        self.assertEqual(run.did("Write the balancer's configuration")[0]["on"], "c")

        # The role's balancer is the packaged one, which make e2e tests with faults.
        packaged = re.sub(r"(?s)frontend weedd_files.*\nglobal", "global", (ANSIBLE / "../packaging/haproxy/weedd.cfg").read_text()).splitlines()
        ours, theirs = ([re.sub(r"weedd\d|(?<=[ /])a\b|[\d.]+(?=:9000)", "", line.strip()) for line in text
                         if line.strip() and not re.match(r" *(#|bind |server weedd[23]|default-server ssl)", line)]
                        for text in (lines(run, "Write the balancer's configuration", "block"), packaged))
        self.assertEqual(ours, theirs)

    def test_writes_keep_their_connections_once_all_masters_delay_their_stop(self) -> None:
        self.certificates("authority")
        delay = 'stop_delay = "5s"'
        results = {"Look for HAProxy": {"stat": {"exists": True}}, "Find out whether the master delays its stop": {"stdout": delay}}
        for limit, closes in ("a,b", False), ("a", True):
            run = Run("site.yml", "--limit", limit, hosts="ab", others="c", results=results, variables={**self.safe, "weedd_balancers": ["c"]})
            self.assertTrue(run.ok, run.output)
            self.assertIn(delay, lines(run, CONFIGURE))
            self.assertEqual("http-server-close" in run.did("Write the balancer's configuration")[0]["block"], closes)

    def test_only_a_release_that_knows_the_delay_gets_it(self) -> None:
        for change, said, want in [({}, "this version has no s3.stop_delay", []), ({"weedd_balancers": []}, "", []),
                                   ({"weedd_settings": {"s3": {"stop_delay": "9s"}}}, "", ['stop_delay = "9s"'])]:
            run = Run(parts=["check", "configs"], variables={**self.safe, "weedd_configs": "/x", "weedd_balancers": ["a"], **change},
                      results={"Run weedd config check": {"stdout": "3\n2", "stderr": said}})
            self.assertEqual([line for line in lines(run, CONFIGURE) if "stop_delay" in line], want, run.output)

    def test_a_dry_run_needs_no_package_lists(self) -> None:
        missing = dict.fromkeys(["Look for HAProxy", "Look for Prometheus"], {"stat": {"exists": False}})
        run = Run("--check", parts=["balancers", "prometheus_install"], results=missing, variables={**self.safe, "weedd_balancers": ["a"]})
        self.assertEqual([task["name"] for task in run.tasks], ["Find out whether the master delays its stop", *missing], run.output)

    def test_an_open_store_can_say_so(self) -> None:
        for variables, want in ({}, []), ({"weedd_s3_only": "false"}, ["[access]", "s3_only = false"]):
            run = Run(parts=["configs"], others="d", variables={"weedd_configs": "/x", "weedd_s3": True, "weedd_prometheus": "d", **variables})
            self.assertEqual([line for line in lines(run, CONFIGURE) if line.startswith(("[access]", "s3_only", "monitor"))], want)

    def test_an_older_release_gets_no_name(self) -> None:
        run = Run(parts=["check", "configs"], variables={"weedd_configs": "/x"},
                  results={"Run weedd config check": {"stdout": "3\n2", "stderr": "this version has no names for nodes"}})
        self.assertNotIn('name = "a"', lines(run, CONFIGURE))

    def test_mistakes_are_refused_before_any_host_is_touched(self) -> None:
        for change, says in [({"weedd_s3": False}, "set weedd_s3 to true"), ({"weedd_balancers": ["a"], "weedd_tls": False}, "needs S3 and weedd_tls"),
                             ({"weedd_balancers": ["nobody"]}, "lists hosts of the inventory"), ({"weedd_settings": {"tls": {}}}, "To use your own")]:
            run = Run(parts=["check"], variables={**self.safe, **change})
            self.assertFalse(run.ok or run.tasks)
            self.assertIn(says, run.output)

    def test_restoring_an_object_brings_no_keys_back(self) -> None:
        run = Run("restore.yml", variables={"weedd_s3_keys": [{"name": "app"}], "weedd_backup": "/b", "weedd_restore_only": "s3://photos/a b"})
        self.assertEqual(run.did("Run weedd restore")[0]["argv"][-1], "s3://photos/a b", run.output)


def host(*lines: str) -> Dict[str, Any]:
    """What check.yml records of a running host."""
    return {"weedd_host": {"stdout_lines": ["active", *lines]}, "weedd_install": False, "weedd_cluster": {}}


class FloatingRefusals(unittest.TestCase):
    def test_an_address_that_cannot_float(self) -> None:
        path = ANSIBLE / "roles/weedd/filter_plugins/floating_address.py"
        refusal = runpy.run_path(str(path))["floating_refusal"]
        self.assertEqual(refusal("10.0.1.0", "10.0.0.3/23", ["10.0.0.3"]), "")
        for address, own, says in [("fd00::1", "10.0.0.3/24", "not an IPv4"), ("10.0.0.50/24", "10.0.0.3/24", "not an IPv4"),
                                   ("s3.example.org", "10.0.0.3/24", "not an IPv4"), ("10.0.0.3", "10.0.0.3/24", "belongs to a host"),
                                   ("10.0.1.50", "10.0.0.3/24", "subnet, 10.0.0.0/24"), ("10.0.0.50", "10.0.0.3/32", "weedd_balancers"),
                                   ("10.0.0.255", "10.0.0.3/24", "reserved"), ("10.0.0.50", "", "no interface")]:
            self.assertIn(says, refusal(address, own, ["10.0.0.3"]))

    def test_an_address_that_a_master_has_from_elsewhere(self) -> None:
        for more, ok in ([], False), (["floating runs"], True):
            run = Run(parts=["floating_check"], hosts="ab", variables={**FLOATING, **host("has 10.0.0.3/24", "has 10.0.0.50/24", *more)})
            self.assertEqual((run.ok, "belongs to a host" in run.output), (ok, not ok), run.output)

    def test_settings_with_which_it_would_serve_nothing(self) -> None:
        for change in {"weedd_s3": False}, {"weedd_settings": {"s3": {"http": "10.0.0.3:9000"}}}:
            run = Run(parts=["floating_check"], hosts="abc", variables={**FLOATING, **host(*SET_UP), **change})
            self.assertFalse(run.ok)
            self.assertIn("It needs S3", run.output)


class FloatingMembers(unittest.TestCase):
    def test_a_leaving_master_is_a_peer_while_it_runs(self) -> None:
        for alive, peers in (True, "bda"), (False, "ba"):
            status = {"stdout": json.dumps({"masters": [{"address": ADDRESSES["d"] + ":9333", "alive": alive}]})}
            run = Run(parts=["floating"], hosts="abd", leaving="d", results={"Find out whether keepalived has these settings": {"rc": 1}},
                      variables={**FLOATING, **host(*SET_UP), "weedd_cluster": status})
            settings = run.did("Write the settings of the floating address")[0]["content"]
            self.assertIn("MASTERS='%s'" % " ".join(ADDRESSES[peer] for peer in peers), settings.splitlines())
            self.assertEqual(run.did("Enable and reload keepalived")[0]["state"], "reloaded")

    def test_a_host_that_is_no_master_any_more_gives_it_up(self) -> None:
        run = Run(parts=["floating"], variables={**FLOATING, **host(*SET_UP), "weedd_roles": ["volume"]})
        self.assertEqual([task["name"] for task in run.tasks], ["Remove the floating address"], run.output)


if __name__ == "__main__":
    unittest.main()
