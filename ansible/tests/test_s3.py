"""Tests the playbooks' part in S3 without hosts. make check-ansible runs this."""

import json
import pathlib
import sys
import tempfile
import unittest

from pretend import ANSIBLE, Run

sys.path.append(str(ANSIBLE / "roles/weedd/library"))

import weedd_s3  # noqa: E402

SECRET = "{{ 0123 }} $HOME"
DENY = {"Statement": {"Sid": "a", "Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "*"}}
ALLOW = {"Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
CORS = {"origins": ["*"], "methods": ["GET"], "max_age_seconds": 0}
DECLARE = "Declare the keys and buckets"
ADD_KEYS, USE_KEY = "Add the keys for encryption", "Seal new objects with the last key"


class Playbooks(unittest.TestCase):
    def setUp(self):
        tmp = tempfile.TemporaryDirectory()
        self.addCleanup(tmp.cleanup)
        pathlib.Path(tmp.name, "s3-app.key").write_text(SECRET + "\n")
        self.on = {"weedd_s3": True, "weedd_key_file": tmp.name + "/cluster.key",
                   "weedd_s3_keys": [{"name": "former", "state": "absent"}, {"name": "app", "admin": True, "policies": {"keep": DENY}}],
                   "weedd_s3_buckets": [{"name": "photos", "versioning": True, "cors": [CORS]}],
                   "weedd_s3_policies": [{"name": "all", "document": ALLOW}], "weedd_s3_groups": [{"name": "staff", "attach": ["all"]}]}

    def test_site_turns_it_on(self):
        run = Run("site.yml", "--diff", variables={**self.on, "weedd_clients": ["10.1.0.0/16"], "weedd_settings": {"s3": {
            "http": 9001, "issuers": [{"url": "https://id.example.org", "client_id": "weedd"}]}}})
        self.assertTrue(run.ok, run.output)
        self.assertIn('\n[s3]\nhttp = 9001\nissuers = [\n  { url = "https://id.example.org", client_id = "weedd" },\n]\n', run.did("Write the configuration")[0]["content"])
        self.assertEqual(run.did("Write the firewall rules")[0]["content"].count(", 9001 }"), 2)
        self.assertEqual(run.did("Wait until the master serves S3")[0]["url"], "http://10.0.0.3:9001/_health")
        self.assertEqual([task["name"] for task in run.tasks if SECRET in json.dumps(task)], [DECLARE])
        self.assertEqual(run.did(DECLARE)[0]["secrets"], [SECRET])
        self.assertNotIn("encryption_key", run.did("Write the configuration")[0]["content"])
        self.assertFalse(run.did(ADD_KEYS) or run.did(USE_KEY))

    def test_keys_for_encryption_are_added_and_then_used(self):
        keys = ["0a" * 32, "/" * 43 + "="]
        pathlib.Path(self.on["weedd_key_file"]).with_name("s3-encryption.key").write_text("%s # 2029\n\n%s\r\n" % tuple(keys))
        run = Run("-vv", "--diff", parts=["check", "node", "s3"], variables=self.on)
        self.assertTrue(run.ok, run.output)
        self.assertEqual([task["line"] for task in run.did(ADD_KEYS)], keys)
        self.assertIn('\nencryption_key = "/etc/weedd/s3-encryption.key"\n', run.did("Write the configuration")[0]["content"])
        self.assertEqual([task["name"] for task in run.tasks if task["name"] in (USE_KEY, DECLARE)], [USE_KEY, DECLARE])
        self.assertFalse([key for key in keys if key in run.output])

    def test_a_host_keeps_its_keys_for_encryption_if_the_inventory_has_none(self):
        run = Run(parts=["check"], variables=self.on, results={"Inspect the host": {"stdout": "active\n1\nused\naddress \ns3-encryption.key"}})
        self.assertIn("\nencryption_key = ", run.did("Write the configuration to check")[0]["content"], run.output)

    def test_a_run_without_all_masters_does_not_wait_for_it(self):
        run = Run(parts=["s3"], hosts="ab", variables=self.on)
        self.assertTrue(run.ok and not run.tasks, run.output)

    def test_mistakes_are_refused_before_any_host_is_touched(self):
        for change, says in [({"weedd_s3": False}, "set weedd_s3 to true"), ({"weedd_s3_keys": [{"name": "other"}]}, "s3-other.key is missing"),
                             ({"weedd_s3_encryption_key": "a password"}, "must be a key")]:
            run = Run(parts=["check"], variables={**self.on, **change})
            self.assertFalse(run.ok or run.tasks)
            self.assertIn(says, run.output)

    def test_a_restore_brings_keys_back_only_into_an_empty_store(self):
        for objects in 0, 1:
            run = Run("restore.yml", variables={**self.on, "weedd_backup": "/b"},
                      results={"Find out whether S3 has objects": {"stdout": json.dumps({"buckets": [{"objects": 0}, {"objects": objects}]})}})
            self.assertEqual("--keys" in run.did("Run weedd restore")[0]["argv"], objects == 0, run.output)

    def test_going_back_to_seaweedfs_is_refused(self):
        run = Run(parts=["migrate_back_check"], results={
            "Read the record of SeaweedFS's processes": {"before": [{}]}, "Look for the metadata of S3": {"stat": {"exists": True}}})
        self.assertFalse(run.ok)
        self.assertIn("-e weedd_s3_abandon=true", run.output)


class Module(unittest.TestCase):
    """The cluster has the key app, which owns photos and may read logs, and has the policy keep."""

    LISTS = {"key": {"keys": [{"name": "app", "create_buckets": False, "request_limit": 10, "policies": ["keep"], "groups": ["staff"]}]}, "bucket": {"buckets": [
        {"name": "photos", "owner": "app", "acl": "private", "quota_bytes": 1536, "quota_objects": 0, "versioning": "enabled"},
        {"name": "logs", "acl": "private", "rights": {"app": "read"},
         "expected": {"every_seconds": 86400, "prefix": "a/"}}]},
        "policy": {"policies": [{"name": "all"}]}, "group": {"groups": [{"name": "staff", "attached": ["all"]}]}}
    APP = {"name": "app", "read": ["logs"]}
    CREDENTIALS = "--access-key=app --secret-file=/dev/stdin"

    def changes(self, keys, buckets=(), secret=SECRET, dry=False, **shared):
        sent, self.inputs = [], []

        def run(argv, stdin):
            self.assertNotIn(secret, " ".join(argv))
            if argv[1] == "list":
                return 0, json.dumps(self.LISTS[argv[0]]), ""
            if argv[:2] == ["key", "add"] and argv[-1] == "app":
                return int(stdin != SECRET), "{}", ""
            if argv[:3] == ["key", "policy", "list"]:
                return 0, json.dumps({"policies": {"keep": json.dumps(DENY, indent=1)}}), ""
            if argv[:2] == ["policy", "show"]:
                return 0, json.dumps({"policy": {"document": json.dumps(ALLOW, indent=1)}}), ""
            if argv[:2] == ["policy", "put"]:
                sent.append(" ".join(argv[:2] + argv[3:]))
                return 0, "{}", ""
            if argv == ["bucket", "add", "--", "photos"]:
                return 0, json.dumps({"bucket": {"cors": [CORS]}}), ""
            sent.append(" ".join(argv[:3] + argv[4:] if argv[1] == "policy" else argv[:2] + argv[-1:] + argv[2:-2]))
            self.inputs.append(stdin)
            return 0, "{}", ""

        store = weedd_s3.Store(run, dry)
        store.declare(keys, [secret] * len(keys), buckets, **shared)
        self.assertEqual(sent, [] if dry else store.changes)
        return store.changes

    def test_only_what_differs_is_changed(self):
        for want, *declared in [
            ([], [self.APP, {"name": "gone", "state": "absent"}], [{"name": "photos", "owner": "app", "acl": None}]),
            ([], [{**self.APP, "write": ["photos"]}]),
            (["key remove app"], [{"name": "app", "state": "absent"}]),
            (["key set app --none=logs"], [{"name": "app"}]),
            (["key set app --write=logs"], [{**self.APP, "write": ["logs"]}]),
            (["key set app %s --create-buckets=true" % self.CREDENTIALS], [{**self.APP, "create_buckets": True}]),
            (["key set app %s --create-buckets=false" % self.CREDENTIALS], [self.APP], [], "another secret"),
            ([], [{**self.APP, "request_limit": 10}], [{"name": "photos", "quota_bytes": "1.5KiB", "quota_objects": 0}]),
            (["key set app --request-limit=0"], [{**self.APP, "request_limit": 0}]),
            (["bucket set photos --quota-bytes=0B --quota-objects=7"], [], [{"name": "photos", "quota_bytes": 0, "quota_objects": 7}]),
            (["bucket add new --quota-bytes=2000000000B"], [], [{"name": "new", "quota_bytes": "2 GB"}]),
            ([], [{**self.APP, "admin": False, "policies": {"keep": json.dumps(DENY)}}],
             [{"name": "photos", "versioning": True, "cors": [{**CORS, "headers": None}]}]),
            (["bucket set photos --versioning=false --cors=/dev/stdin"], [], [{"name": "photos", "versioning": False, "cors": []}]),
            (["bucket add new --versioning=true --cors=/dev/stdin"], [], [{"name": "new", "versioning": True, "cors": [CORS]}]),
            (["key add new --access-key=new --secret-file=/dev/stdin --create-buckets=false --admin=true", "key policy put new all -"],
             [{"name": "new", "admin": True, "policies": {"all": ALLOW}}]),
            ([], [], [{"name": "logs", "expect_every": "1d", "expect_prefix": "a/"}]),
            ([], [], [{"name": "photos", "expect_every": 0}]),
            (["bucket set logs --expect-every=0s"], [], [{"name": "logs", "expect_every": "0", "expect_prefix": "b/"}]),
            (["bucket set logs --expect-prefix="], [], [{"name": "logs", "expect_every": "24h", "expect_prefix": ""}]),
            (["bucket add new --expect-every=5400s --expect-prefix=a/"],
             [], [{"name": "new", "expect_every": "90m", "expect_prefix": "a/"}]),
            (["bucket set logs --acl=public-read"], [], [{"name": "logs", "acl": "public-read"}]),
            (["key add new --access-key=NEW --secret-file=/dev/stdin --create-buckets=false", "bucket add new --owner=app", "key set new --read=new"],
             [{"name": "new", "access_key": "NEW", "read": ["new"]}], [{"name": "new", "owner": "app"}]),
        ]:
            for dry in False, True:
                self.assertEqual(self.changes(*declared, dry=dry), want)

    def test_policies_and_groups_come_before_their_keys_and_go_after_them(self):
        everything, staff = {"name": "all", "document": json.dumps(ALLOW)}, {"name": "staff", "attach": ["all"]}
        self.assertEqual(self.changes([{**self.APP, "groups": ["staff"]}], named_policies=[everything], groups=[staff]), [])
        for dry in False, True:
            self.assertEqual(self.changes(
                [{**self.APP, "groups": ["team"], "attach": ["readonly"]}], dry=dry,
                named_policies=[{"name": "all", "state": "absent"}, {"name": "keep", "document": DENY}],
                groups=[{"name": "staff", "state": "absent"}, {"name": "team", "attach": ["keep"]}],
            ), ["policy put keep -", "group add team --attach=keep", "key set app --attach=readonly --join=team --leave=staff",
                "group remove staff", "policy remove all"])

    def test_denials_hold_from_the_first_step_to_the_last(self):
        self.assertEqual(self.changes([{"name": "app", "policies": {"all": ALLOW}}]), [
            "key policy put app %s -" % weedd_s3.GUARD, "key set app --none=logs",
            "key policy remove app keep", "key policy put app all -", "key policy remove app " + weedd_s3.GUARD])
        self.assertEqual(json.loads(self.inputs[0])["Statement"], [{"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "*"}])

    def test_a_new_key_gets_its_secret_after_its_denials(self):
        changes = self.changes([{"name": "new", "create_buckets": True, "policies": {"keep": DENY}}])
        self.assertEqual(changes[1], "key policy put new %s -" % weedd_s3.GUARD)
        self.assertEqual(self.inputs.index(SECRET), 2)

    def test_a_key_that_was_rotated_by_hand_keeps_its_new_secret(self):
        made_up = "MFRGGZDFMZTWQ2LKNNWG"
        for present, declared, want in [
            (made_up, {}, []), (made_up, {"create_buckets": True}, ["key set app --create-buckets=true"]),
            (made_up, {"access_key": made_up}, ["key set app --access-key=%s --secret-file=/dev/stdin --create-buckets=false" % made_up]),
            ("APP01", {}, ["key set app %s --create-buckets=false" % self.CREDENTIALS]),
        ]:
            app = {"name": "app", "create_buckets": False, "access_key": present}
            self.LISTS = {**Module.LISTS, "key": {"keys": [app]}}
            self.assertEqual(self.changes([{**self.APP, **declared}], secret="the leaked one"), want)

    def test_a_mistake_in_a_key_is_refused_before_any_change(self):
        for key, says in [({"admin": True}, "cannot become an admin key"), ({"policies": {"p": "{"}}, "policy p is no JSON"),
                          ({"policies": {"p": {"Statement": ["Deny"]}}}, "policy p is no JSON")]:
            with self.assertRaisesRegex(weedd_s3.Failure, says):
                self.changes([{"name": "new"}, {**self.APP, **key}])
            self.assertEqual(self.inputs, [])

    def test_a_size_without_a_unit_is_refused_before_any_change(self):
        with self.assertRaisesRegex(weedd_s3.Failure, "write a number and a unit"):
            weedd_s3.Store(None, False).declare([], [], [{"name": "photos", "quota_bytes": 500}])


if __name__ == "__main__":
    unittest.main()
