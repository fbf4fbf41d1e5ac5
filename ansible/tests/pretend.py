"""Runs the playbooks without hosts: every task that would touch one is recorded, and gets a prepared result.

This shows that conditions, loops and templates work with the ansible-playbook on PATH. ansible/lab shows the rest.
"""

import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

ANSIBLE = pathlib.Path(__file__).resolve().parent.parent
ADDRESSES = {"a": "10.0.0.3", "b": "10.0.0.1", "c": "10.0.0.4", "d": "10.0.0.2"}
MODULES = r"(?:ansible\.builtin\.(?:apt|blockinfile|command|copy|file|find|lineinfile|shell|slurp|stat|systemd|tempfile|template|uri|wait_for|wait_for_connection)|seaweedfs|weedd_s3)"
ACTION = """
import json
from ansible.plugins.action import ActionBase

class ActionModule(ActionBase):
    def run(self, tmp=None, task_vars=None):
        host, name = task_vars["inventory_hostname"], self._task.name
        env = {}
        self._compute_environment_string(env)
        with open("tasks.json", "a") as f:
            f.write(json.dumps({**self._task.args, "host": host, "on": self._task.delegate_to or host, "name": name,
                                "retries": self._task.retries, "env": env}) + "\\n")
        with open("results.json") as f:
            results = json.load(f)
        result = {"changed": False, "rc": 0, "stdout": "", "stderr": "", **results.get(name, {})}
        return {**result, "stdout_lines": result["stdout"].splitlines()}
"""


def status(s3=None, **changes):
    """The result of weedd status --json for a healthy cluster, with changes to the nodes that are named."""
    nodes = [{"id": h, "url": a + ":8080", "alive": True, "ready": True, "disks": [], **changes.get(h, {})} for h, a in ADDRESSES.items()]
    return {"stdout": json.dumps({
        "nodes": nodes, "masters": [{"address": a + ":9333", "alive": True} for a in ADDRESSES.values()],
        "coding": {"coded": {"volumes": 1, "bytes": 1000}}, **({"s3": s3} if s3 else {}),
    })}


# By the name of the task: a running cluster that is as the inventory says.
RESULTS = {
    "Inspect the host": {"stdout": "active\n1\nused\naddress \n/usr/sbin/nft\nrules loaded"},
    "Find the leader": {"stdout": json.dumps({"leader": {"address": ADDRESSES["a"] + ":9333"}})},
    "Create a temporary directory": {"path": "/tmp/x"},
    "Run weedd config check": {"stdout": "3\n2"},
    "Look for the firewall unit": {"stat": {"exists": True}},
    "Look for a timer for backups that Ansible has set up": {"stat": {"exists": False}},
    "Look for the metadata of S3": {"stat": {"exists": False}},
    "Find out which data directories exist": {"stat": {"exists": True}},
    "Read when weedd started and when its files changed": {"stdout": "ActiveState=active\nExecMainStartTimestamp=@20\nchanged=10"},
    "Find out whether weedd is running": {"stdout": "active"},
    "Run weedd status": status(),
    "Wait until the other nodes are ready": status(),
    "Wait until the leaving nodes are drained": {"stdout": '{"drain": {"done": true}}'},
    "Turn all volumes in shards back into copies": {"stdout": "{}"},
}


class Run:
    """What a run of playbooks did."""

    def __init__(self, *args, parts=(), hosts="a", leaving="", others="", variables=None, results=None):
        """Runs ansible-playbook with args; parts name files of the role's tasks, to run instead of a playbook."""
        with tempfile.TemporaryDirectory() as tmp:
            tmp = pathlib.Path(tmp, "ansible")
            shutil.copytree(ANSIBLE, tmp, ignore=shutil.ignore_patterns("lab", "tests", "inventory"))
            for path in [*tmp.glob("*.yml"), *tmp.glob("roles/weedd/tasks/*.yml")]:
                text = re.sub(r"(?m)^( +)src: (\S+\.j2)$", r'''\1content: "{{ lookup('template', '\2') | string }}"''', path.read_text())
                path.write_text(re.sub(r"(?m)^( +)%s:$" % MODULES, r"\1pretend:", text))
            if parts:
                tasks = [{"include_role": {"name": "weedd", "tasks_from": part}} for part in parts]
                (tmp / "parts.yml").write_text(json.dumps([{"hosts": "weedd[0]", "gather_facts": False, "tasks": tasks}]))
                args += ("parts.yml",)
            (tmp / "action_plugins").mkdir()
            (tmp / "action_plugins/pretend.py").write_text(ACTION)
            (tmp / "results.json").write_text(json.dumps({**RESULTS, **(results or {})}))
            (tmp / "tasks.json").touch()
            (tmp / "hosts.json").write_text(json.dumps({
                "weedd": {"hosts": {h: {"ansible_host": ADDRESSES[h]} for h in hosts}, "vars": {
                    "ansible_connection": "local", "ansible_become": False, "weedd_address": "{{ ansible_host }}",
                    "weedd_roles": ["master", "volume"], "weedd_package": "/weedd_1_amd64.deb", **(variables or {})}},
                "others": {"hosts": {h: {"ansible_host": ADDRESSES[h], "ansible_connection": "local"} for h in others}},
                "weedd_leaving": {"hosts": {h: {} for h in leaving}}}))
            first = next(i for i, arg in enumerate(args) if arg.endswith(".yml"))
            args = (*args[:first], str(ANSIBLE / "lab/preload.yml"), *args[first:])
            run = subprocess.run(["ansible-playbook", "-i", "hosts.json", *args], cwd=tmp, env={**os.environ, "ANSIBLE_HOME": str(tmp)},
                                 stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
            self.ok, self.output = run.returncode == 0, run.stdout
            self.tasks = [json.loads(line) for line in (tmp / "tasks.json").read_text().splitlines()]

    def did(self, name):
        """Each time that the task of this name ran: its arguments, with host, on (where it acts), retries and env."""
        return [task for task in self.tasks if task["name"] == name]
