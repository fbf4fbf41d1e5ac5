#!/usr/bin/python
# Ansible replaces exactly that line with ansible_python_interpreter.
"""Finds, stops and starts the SeaweedFS processes of a host, one by one and by their own pids."""

import json
import os
import pwd
import signal
import subprocess
import time

from ansible.module_utils import seaweedfs_files as files
from ansible.module_utils import seaweedfs_options as told
from ansible.module_utils.basic import AnsibleModule

DOCUMENTATION = r"""
module: seaweedfs
short_description: Finds, stops and starts the SeaweedFS processes of a host
description:
  - Finds the C(weed) master, volume and server processes of this host, and their volumes. Stops them, or
    starts them again as they were.
  - A process is only ever signalled by its own pid, after checking that the pid is still the same process. A systemd
    service is stopped and disabled through systemd.
  - Their environment, which may hold secrets, stays on the host.
author: weedd maintainers
options:
  state:
    description:
      - Whether to only find the processes, stop them, or start them.
      - C(keys) returns the keys that they sign tokens with, and nothing else. Use it with C(no_log).
    choices: [found, keys, stopped, started]
    default: found
    type: str
  note:
    description: The file in which C(stopped) records how they were started, for C(started).
    default: /etc/weedd/seaweedfs.json
    type: path
  timeout:
    description: Seconds to wait for a process to exit.
    type: int
    default: 90
"""

EXAMPLES = r"""
- name: Find them
  seaweedfs:
  register: weed

- name: Stop them
  seaweedfs:
    state: stopped
"""

RETURN = r"""
processes:
  description: The running servers, with the directories and ports from their options.
  returned: always, except for C(keys)
  type: list
  elements: dict
clients:
  description: The running clients of the masters, such as C(weed filer).
  returned: always, except for C(keys)
  type: list
  elements: dict
weedd:
  description: The weedd processes that run under the name C(weed), with SeaweedFS's commands.
  returned: always, except for C(keys)
  type: list
  elements: dict
before:
  description: The processes recorded in the file C(note).
  returned: always, except for C(keys)
  type: list
  elements: dict
volumes:
  description: The volumes in the servers' directories, from file names and headers.
  returned: for C(found)
  type: list
  elements: dict
free:
  description: The free space on the disk of each of these directories, in bytes.
  returned: for C(found)
  type: dict
signing:
  description: The keys that they sign tokens for writes and reads with; "" for a process that requires no token.
  returned: for C(keys)
  type: dict
"""


def read(pid, name):
    with open("/proc/%s/%s" % (pid, name), "rb") as f:
        return f.read()


def began(pid):
    """When a process was started, in ticks since the boot: together with the pid, this identifies it."""
    return int(read(pid, "stat").rpartition(b")")[2].split()[19])


def runs(process):
    try:
        state = read(process["pid"], "stat").rpartition(b")")[2].split()[0]
        return began(process["pid"]) == process["began"] and state != b"Z"
    except (OSError, IndexError, ValueError):
        return False


def service(pid):
    """The systemd service whose main process this is, or an empty string."""
    unit = ""
    for line in read(pid, "cgroup").decode().splitlines():
        name = line.rsplit("/", 1)[-1]
        if name.endswith(".service"):
            unit = name
    if unit:
        main = subprocess.run(["systemctl", "show", "--property", "MainPID", "--value", unit],
                              capture_output=True, text=True, check=False).stdout.strip()
        if main == str(pid):
            return unit
    return ""


def describe(pid):
    """Describes a process, or returns None if it is not SeaweedFS's."""
    try:
        argv, environ = ([text.decode("utf-8", "surrogateescape") for text in read(pid, name).split(b"\0")[:-1]]
                         for name in ("cmdline", "environ"))
        if [os.path.basename(word) for word in argv[:2]] == ["weedd", "weed"]:
            argv = argv[1:]
        if not argv or os.path.basename(argv[0]) != "weed":
            return None
        status = dict(line.split(":", 1) for line in read(pid, "status").decode().splitlines() if ":" in line)
        process = {
            "pid": pid,
            "began": began(pid),
            "argv": argv,
            "exe": os.readlink("/proc/%s/exe" % pid),
            "cwd": os.readlink("/proc/%s/cwd" % pid),
            "uid": int(status["Uid"].split()[1]),
            "gid": int(status["Gid"].split()[1]),
            "environ": environ,
            "output": os.readlink("/proc/%s/fd/1" % pid),
            "unit": service(pid),
        }
    except (OSError, KeyError):
        return None  # it ended meanwhile, or is a kernel thread
    if told.is_weedd("/proc/%s/exe" % pid):
        return {**process, "role": "weedd"} if told.command(argv) else None
    meaning = told.understand(argv, process["cwd"], variables(process))
    return meaning and {**process, **meaning}


def variables(process):
    return dict(e.partition("=")[::2] for e in process["environ"])


def find():
    """Returns SeaweedFS's servers, SeaweedFS's clients, and the weedd processes that look like either."""
    found = [describe(pid) for pid in sorted(int(p) for p in os.listdir("/proc") if p.isdigit())]
    return [[p for p in found if p and p["role"] in roles] for roles in (told.SERVERS, told.CLIENTS, ("weedd",))]


def stop(module, processes):
    # Volume servers first, so that they can sign off from their master.
    for p in sorted(processes, key=lambda p: p["role"] == "master"):
        if p["unit"]:
            module.run_command(["systemctl", "disable", "--now", p["unit"]], check_rc=True)
        elif runs(p):
            os.kill(p["pid"], signal.SIGTERM)
        end = time.monotonic() + module.params["timeout"]
        while runs(p):
            if time.monotonic() > end:
                module.fail_json(msg="process %d (%s) did not exit in time; it was not killed" % (p["pid"], " ".join(p["argv"])))
            time.sleep(0.1)


def start(module, processes):
    for p in sorted(processes, key=lambda p: p["role"] != "master"):
        if p["unit"]:
            module.run_command(["systemctl", "enable", "--now", p["unit"]], check_rc=True)
            continue
        output = p["output"] if os.path.isfile(p["output"]) else os.devnull
        name = pwd.getpwuid(p["uid"]).pw_name
        with open(output, "ab") as out:
            subprocess.Popen(p["argv"], executable=p["exe"], cwd=p["cwd"], env=variables(p),
                             stdin=subprocess.DEVNULL, stdout=out, stderr=out, start_new_session=True,
                             user=p["uid"], group=p["gid"], extra_groups=os.getgrouplist(name, p["gid"]))


def same(a, b):
    return a["argv"] == b["argv"] and a["cwd"] == b["cwd"]


def shown(processes):
    """The processes without the fields that may be secret."""
    return [{k: v for k, v in p.items() if k not in ("environ", "keys")} for p in processes]


def survey(processes):
    dirs = sorted({d for p in processes for d in p["dirs"] if os.path.isdir(d)})
    return {"volumes": [v for d in dirs for v in files.volumes(d)], "free": {d: files.free(d) for d in dirs}}


def noted(path):
    """The processes that note() recorded."""
    try:
        with open(path, encoding="utf-8", errors="surrogateescape") as f:
            return json.load(f)
    except FileNotFoundError:
        return []


def note(path, processes):
    """Records the processes before they are stopped: migrate_back.yml depends on this file."""
    os.makedirs(os.path.dirname(path), mode=0o755, exist_ok=True)
    with open(os.open(path + ".new", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="utf-8", errors="surrogateescape") as f:
        json.dump([{k: v for k, v in p.items() if k != "keys"} for p in processes], f)
        f.flush()
        os.fsync(f.fileno())
    os.replace(path + ".new", path)


def main():
    module = AnsibleModule(supports_check_mode=True, argument_spec={
        "state": {"choices": ["found", "keys", "stopped", "started"], "default": "found"},
        "note": {"type": "path", "default": "/etc/weedd/seaweedfs.json"},
        "timeout": {"type": "int", "default": 90},
    })
    state, path = module.params["state"], module.params["note"]
    try:
        running, clients, weedd = find()
        before = noted(path)
    except (OSError, ValueError) as e:
        module.fail_json(msg="cannot read SeaweedFS's configuration: %s" % e)
    if state == "keys":
        module.exit_json(changed=False, signing={use: sorted({p["keys"][use] for p in running}) for use in told.KEYS})
    todo = []
    if state == "stopped":
        todo = running
        before = running + [b for b in before if not any(same(b, r) for r in running)]
    elif state == "started":
        todo = [p for p in before if not any(same(p, r) for r in running)]
    if todo and not module.check_mode:
        if state == "stopped":
            note(path, before)
            stop(module, todo)
        else:
            start(module, todo)
    found = survey(running) if state == "found" else {}
    module.exit_json(changed=bool(todo), processes=shown(running), clients=shown(clients), weedd=shown(weedd),
                     before=shown(before), **found)


if __name__ == "__main__":
    main()
