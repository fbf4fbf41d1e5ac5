"""Tests the files that the role writes for Prometheus. make check-ansible runs this."""

import json
import os
import subprocess
import tempfile
import unittest

ANSIBLE = os.path.realpath(os.path.join(os.path.dirname(__file__), ".."))
RULES = os.path.join(ANSIBLE, "..", "packaging", "prometheus", "weedd.rules.yml")
PLAY = """
- hosts: weedd
  connection: local
  gather_facts: false
  tasks:
    - ansible.builtin.import_role:
        name: %s/roles/weedd
        tasks_from: prometheus
"""
INVENTORY = {"weedd": {
    "vars": {"weedd_address": "{{ ansible_host }}", "weedd_roles": ["master", "volume"], "weedd_settings": {"tls": {"cert": "/c"}, "volume": {"http": "10.0.0.3:81"}}},
    "hosts": {"a": {"ansible_host": "10.0.0.1", "weedd_rack": "r1"}, "b": {"ansible_host": "10.0.0.2"}, "c": {"ansible_host": "10.0.0.3", "weedd_roles": ["volume"]}},
}, "weedd_leaving": {"hosts": {"b": {}}}}


class Prometheus(unittest.TestCase):
    def test_files(self):
        with tempfile.TemporaryDirectory() as tmp:
            told = os.path.join(tmp, "told")
            for name, content in ("play.yml", PLAY % ANSIBLE), ("hosts.json", json.dumps(INVENTORY)):
                with open(os.path.join(tmp, name), "w", encoding="utf-8") as f:
                    f.write(content)
            more = {"weedd_prometheus": "localhost", "weedd_prometheus_dir": told, "weedd_prometheus_labels": {"cluster": "x"}, "weedd_alerts": RULES}
            more["ansible_python_interpreter"] = "{{ ansible_playbook_python }}"  # discovery may find one that does not run
            run = subprocess.run(["ansible-playbook", "-i", "hosts.json", "-e", json.dumps(more), "play.yml"],
                                 cwd=tmp, capture_output=True, text=True, check=False)
            self.assertEqual(run.returncode, 0, run.stdout + run.stderr)
            with open(os.path.join(told, "targets.json"), encoding="utf-8") as f:
                targets = json.load(f)
            self.assertEqual(targets, [
                {"targets": ["10.0.0.1:9333"], "labels": {"host": "a", "__scheme__": "https", "rack": "r1", "cluster": "x"}},
                {"targets": ["10.0.0.3:81"], "labels": {"host": "c", "__scheme__": "https", "cluster": "x"}},
            ])
            with open(os.path.join(told, "weedd.rules.yml"), "rb") as f, open(RULES, "rb") as g:
                self.assertEqual(f.read(), g.read())


if __name__ == "__main__":
    unittest.main()
