#!/usr/bin/python
"""Brings the declared access keys and buckets of S3 to their state, with the commands under "weedd s3"."""

import itertools
import json
import os
import re

DOCUMENTATION = """
module: weedd_s3
short_description: Adds and changes keys, buckets, named policies and groups of S3
description:
  - Keys and buckets that are not named stay as they are. No bucket is ever removed.
  - Secrets reach weedd on its standard input, and are masked in all output.
options:
  master:
    description: The value for --master.
    type: str
    required: true
  access_keys:
    description: As weedd_s3_keys of the role.
    type: list
    elements: dict
    required: true
  secrets:
    description: The secret of each key that is not absent, in the same order.
    type: list
    elements: str
    required: true
  buckets:
    description: As weedd_s3_buckets of the role.
    type: list
    elements: dict
    required: true
  policies:
    description: As weedd_s3_policies of the role.
    type: list
    elements: dict
    default: []
  groups:
    description: As weedd_s3_groups of the role.
    type: list
    elements: dict
    default: []
author: weedd maintainers
"""

RIGHTS = ("read", "write", "own")  # each includes those before it
SECONDS = {"m": 60, "h": 3600, "d": 86400}
REFUSED = 1  # weedd's exit code
GUARD = "ansible-is-changing-this-key"  # the name of a policy; see Store.guard
ROTATED = ("key %(name)s was rotated or added by hand, and keeps its secret, because the declared one may have leaked. "
           "To declare it, first put its present secret into its file, and then add access_key: %(id)s to its entry.")


class Failure(Exception):
    """A command of weedd has failed."""


def parse_size(text):
    """Returns the bytes of a size, as weedd reads it."""
    match = re.fullmatch(r"0|(\d+(?:\.\d+)?) ?(?:([KMGT])(i?))?B", str(text))
    if not match:
        raise Failure('quota_bytes: "%s" is not a size; write a number and a unit, as in 500GiB, or 0 for no limit' % text)
    number, prefix, binary = match.groups()
    return int(float(number or 0) * (1024 if binary else 1000) ** " KMGT".index(prefix or " "))


def with_bytes(bucket):
    size = bucket.get("quota_bytes")
    return bucket if size is None else {**bucket, "quota_bytes": parse_size(size)}


def with_seconds(bucket):
    """Turns expect_every into seconds."""
    text = bucket.get("expect_every")
    if text is None:
        return bucket
    match = re.fullmatch(r"0|(\d+)([mhd])", str(text))
    if not match:
        raise Failure('expect_every: "%s" is not a time; write a number and m, h or d, as in 24h, or 0' % text)
    number, unit = match.groups()
    return {**bucket, "expect_every": int(number) * SECONDS[unit] if unit else 0}


def expect_flags(bucket, old):
    """Returns the flags for the uploads that a bucket expects, unless it has them or declares nothing of them."""
    has = (old or {}).get("expected", {})
    seconds, prefix = bucket.get("expect_every"), bucket.get("expect_prefix")
    flags = []
    if seconds not in (None, has.get("every_seconds", 0)):
        flags.append("--expect-every=%ds" % seconds)
    if seconds != 0 and prefix not in (None, has.get("prefix", "")):
        flags.append("--expect-prefix=" + prefix)
    return flags


def changed_flags(declared, old, settings):
    """Returns the flags for the settings that are declared, and differ from the old ones."""
    return ["--%s=%s%s" % (what.replace("_", "-"), declared[what], "B" if what == "quota_bytes" else "")
            for what in settings if declared.get(what) not in (None, (old or {}).get(what))]


def with_parsed_policies(key):
    """A policy is given as JSON, or as what that stands for."""
    policies = dict(key.get("policies") or {})
    for name, policy in policies.items():
        try:
            policies[name] = json.loads(policy) if isinstance(policy, str) else policy
            statements(policies[name])
        except (ValueError, TypeError, KeyError) as error:
            raise Failure("%s: policy %s is no JSON with a Statement: %s" % (key["name"], name, error))
    return {**key, "policies": policies} if policies else key


def statements(policy):
    found = policy["Statement"]
    return [dict(statement) for statement in (found if isinstance(found, list) else [found])]


def denials(policies):
    """Returns each statement of the policies that denies, once and without its Sid."""
    found = [{**statement, "Sid": None} for policy in policies for statement in statements(policy) if statement.get("Effect") == "Deny"]
    return [without_empty(statement) for i, statement in enumerate(found) if statement not in found[:i]]


def without_empty(fields):
    return {name: value for name, value in fields.items() if value not in (None, "", [])}


def list_flags(declared, old, adds, removes):
    """Returns the flags that turn an old list of names into the declared one. Without a declared one, the list stays."""
    if declared is None:
        return []
    wants, has = set(declared), set(old or [])
    added, removed = sorted(wants - has), sorted(has - wants)
    return ["--%s=%s" % (flag, '"%s"' % name if "," in name else name) for flag, names in ((adds, added), (removes, removed)) for name in names]


def shared_flags(key, old):
    """Returns the flags for the named policies and the groups of a key."""
    old = old or {}
    return list_flags(key.get("attach"), old.get("attached"), "attach", "detach") + list_flags(key.get("groups"), old.get("groups"), "join", "leave")


def was_rotated(old, access_key):
    """Returns whether a key has an access key that weedd has made up, as with --rotate, in place of the declared one."""
    present = old.get("access_key", "")
    return present != access_key and re.fullmatch(r"[A-Z2-7]{20}", present) is not None


def is_absent(item):
    return item.get("state") == "absent"


class Store:
    """The keys and buckets of a cluster. run(argv, stdin) returns the exit code and both outputs of "weedd s3 argv"."""

    def __init__(self, run, dry):
        self.run, self.dry, self.changes, self.warnings = run, dry, [], []

    def call(self, argv, stdin=None):
        code, out, err = self.run(argv, stdin)
        if code != 0:
            raise Failure("weedd s3 %s: %s" % (" ".join(argv), err.strip()))
        return json.loads(out)

    def list(self, kind):
        return {item["name"]: item for item in self.call([kind, "list"])["policies" if kind == "policy" else kind + "s"]}

    def change(self, kind, action, name, flags=(), stdin=None):
        self.changes.append(" ".join([kind, action, name, *flags]))
        if not self.dry:
            self.call([kind, action, *flags, "--", name], stdin)

    def change_policy(self, key, name, policy):
        """Puts a policy, or with None removes it."""
        action, operands = ("remove", [key, name]) if policy is None else ("put", [key, name, "-"])
        self.changes.append(" ".join(["key policy", action, *operands]))
        if not self.dry:
            self.call(["key", "policy", action, "--", *operands], json.dumps(policy))

    def policies_of(self, key, old):
        """Returns the policies that a key has, if it declares any."""
        if key.get("policies") is None or not (old or {}).get("policies"):
            return {}
        return {name: json.loads(text) for name, text in self.call(["key", "policy", "list", "--", key["name"]])["policies"].items()}

    def guard(self, key, has):
        """Policies and rights change in several steps. Until the last, one more policy has the old and the new denials."""
        wants = key.get("policies") or {}
        denied = denials([*has.values(), *wants.values()])
        if has != wants and denied:
            has[GUARD] = {"Version": "2012-10-17", "Statement": denied}
            self.change_policy(key["name"], GUARD, has[GUARD])

    def put_policies(self, key, has):
        wants = key.get("policies") or {}
        for name in sorted({*has, *wants}, key=lambda name: (name == GUARD, name in wants, name)):
            if has.get(name) != wants.get(name):
                self.change_policy(key["name"], name, wants.get(name))

    def has_secret(self, name, credentials, secret):
        """Adding a key that exists changes nothing, and is refused unless the secret is the same."""
        return self.run(["key", "add", *credentials, "--", name], secret)[0] != REFUSED

    def put_key(self, key, secret, old, policies):
        access_key = key.get("access_key") or key["name"]
        credentials = ["--access-key=" + access_key, "--secret-file=/dev/stdin"]
        if old is not None and was_rotated(old, access_key):  # the declared secret may be the one that has leaked
            credentials = []
            self.warnings.append(ROTATED % {"name": key["name"], "id": old["access_key"]})
        creates = bool(key.get("create_buckets"))
        settings = changed_flags(key, old, ["request_limit"])
        if key.get("admin") not in (None, (old or {}).get("admin", False)):
            settings.append("--admin=" + json.dumps(key["admin"]))
        settings += shared_flags(key, old)
        flags = credentials + ["--create-buckets=" + json.dumps(creates)] + settings
        if old is None and not denials((key.get("policies") or {}).values()):
            self.change("key", "add", key["name"], flags, secret)
            return
        if old is None:  # nobody knows its secret until it has its denials
            self.change("key", "add", key["name"], flags, os.urandom(20).hex())
        self.guard(key, policies)
        if old is None:
            self.change("key", "set", key["name"], credentials, secret)
        elif old["create_buckets"] != creates or credentials and not self.has_secret(key["name"], credentials, secret):
            self.change("key", "set", key["name"], flags, secret)
        elif settings:
            self.change("key", "set", key["name"], settings)

    def cors_of(self, name):
        """Adding a bucket that exists changes nothing, and returns more than the list."""
        return self.call(["bucket", "add", "--", name])["bucket"].get("cors", [])

    def put_bucket(self, bucket, old):
        flags = changed_flags(bucket, old, ["owner", "acl", "quota_bytes", "quota_objects"])
        flags += expect_flags(bucket, old)
        if bucket.get("versioning") not in (None, (old or {}).get("versioning") == "enabled"):
            flags.append("--versioning=" + json.dumps(bucket["versioning"]))
        cors = [without_empty(rule) for rule in bucket.get("cors") or []]
        if bucket.get("cors") is not None and cors != (self.cors_of(bucket["name"]) if old else []):
            flags.append("--cors=/dev/stdin")
        if old is None or flags:
            self.change("bucket", "set" if old else "add", bucket["name"], flags, json.dumps(cors))

    def put_rights(self, key, buckets):
        """The key loses the rights that are not declared, except as the owner of a bucket."""
        name = key["name"]
        has = {b["name"]: b["rights"][name] for b in buckets.values() if name in b.get("rights", {})}
        wants = {**dict.fromkeys(has, "none"), **{bucket: right for right in RIGHTS for bucket in key.get(right) or []}}
        flags = ["--%s=%s" % (right, bucket) for bucket, right in sorted(wants.items())
                 if has.get(bucket) != right and buckets.get(bucket, {}).get("owner") != name]
        if flags:
            self.change("key", "set", name, flags)

    def put_named_policy(self, name, document, exists):
        if exists and json.loads(self.call(["policy", "show", "--", name])["policy"]["document"]) == document:
            return
        self.changes.append("policy put %s -" % name)
        if not self.dry:
            self.call(["policy", "put", "--", name, "-"], json.dumps(document))

    def put_group(self, group, old):
        flags = list_flags(group.get("attach"), (old or {}).get("attached"), "attach", "detach")
        if old is None or flags:
            self.change("group", "set" if old else "add", group["name"], flags)

    def declare_shared(self, policies, groups):
        """Adds and changes named policies and groups. It returns the kinds and the names of those that must go."""
        documents = {policy["name"]: policy.get("document") for policy in policies if not is_absent(policy)}
        documents = with_parsed_policies({"name": "weedd_s3_policies", "policies": documents})["policies"]
        old_policies, old_groups = self.list("policy") if policies else {}, self.list("group") if groups else {}
        for name, document in documents.items():
            self.put_named_policy(name, document, name in old_policies)
        for group in itertools.filterfalse(is_absent, groups):
            self.put_group(group, old_groups.get(group["name"]))
        return [(kind, item["name"]) for kind, items, old in (("group", groups, old_groups), ("policy", policies, old_policies))
                for item in items if is_absent(item) and item["name"] in old]

    def declare(self, keys, secrets, buckets, named_policies=(), groups=()):
        """Buckets need their owners, and rights need their buckets. Absent keys go first, so that their access keys are free.
        Absent groups and policies go last, when no declared key has them."""
        keys = [with_parsed_policies(key) for key in keys]
        buckets = [with_seconds(with_bytes(bucket)) for bucket in buckets]
        old_keys, old_buckets = self.list("key"), self.list("bucket")
        present = [key for key in keys if key.get("state") != "absent"]
        for key in present:
            if key.get("admin") and key["name"] in old_keys and not old_keys[key["name"]].get("admin"):
                raise Failure("key %s exists, and cannot become an admin key; declare one with another name" % key["name"])
        policies = {key["name"]: self.policies_of(key, old_keys.get(key["name"])) for key in present}
        leaving = self.declare_shared(named_policies, groups)
        for key in keys:
            if key not in present and key["name"] in old_keys:
                self.change("key", "remove", key["name"])
        for key, secret in zip(present, secrets):
            self.put_key(key, secret, old_keys.get(key["name"]), policies[key["name"]])
        for bucket in buckets:
            self.put_bucket(bucket, old_buckets.get(bucket["name"]))
        buckets = self.list("bucket") if self.changes else old_buckets
        for key in present:
            self.put_rights(key, buckets)
            self.put_policies(key, policies[key["name"]])
        for kind, name in leaving:
            self.change(kind, "remove", name)


def main():
    from ansible.module_utils.basic import AnsibleModule  # here, because the tests have no Ansible to import

    names, state = dict(type="list", elements="str"), dict(choices=["present", "absent"])
    module = AnsibleModule(supports_check_mode=True, argument_spec=dict(
        master=dict(required=True),
        access_keys=dict(type="list", elements="dict", required=True, no_log=False, options=dict(
            name=dict(required=True), access_key=dict(no_log=False), secret_file=dict(no_log=False), create_buckets=dict(type="bool"),
            read=names, write=names, own=names, request_limit=dict(type="int"), state=state,
            admin=dict(type="bool"), policies=dict(type="dict"), attach=names, groups=names)),
        policies=dict(type="list", elements="dict", default=[], options=dict(name=dict(required=True), document=dict(type="raw"), state=state)),
        groups=dict(type="list", elements="dict", default=[], options=dict(name=dict(required=True), attach=names, state=state)),
        secrets=dict(names, required=True, no_log=True),
        buckets=dict(type="list", elements="dict", required=True, options=dict(
            name=dict(required=True), owner={}, acl={}, quota_bytes={}, quota_objects=dict(type="int"), versioning=dict(type="bool"),
            expect_every={}, expect_prefix={},
            cors=dict(type="list", elements="dict", options=dict(
                id={}, origins=names, methods=names, headers=names, expose_headers=names, max_age_seconds=dict(type="int"))))),
    ))
    params = module.params

    def run(argv, stdin):
        words = list(itertools.takewhile(str.isalpha, argv))
        command = ["weedd", "s3", *words, "--json", "--master", params["master"], *argv[len(words):]]
        return module.run_command(command, data=stdin, expand_user_and_vars=False)

    store = Store(run, module.check_mode)
    try:
        store.declare(params["access_keys"], params["secrets"], params["buckets"], params["policies"], params["groups"])
    except Failure as failure:
        module.fail_json(msg=str(failure), changed=len(store.changes) > 1)
    for warning in store.warnings:
        module.warn(warning)
    module.exit_json(changed=bool(store.changes), changes=store.changes,
                     diff={"prepared": "".join("weedd s3 %s\n" % change for change in store.changes)} if store.changes else {})


if __name__ == "__main__":
    main()
