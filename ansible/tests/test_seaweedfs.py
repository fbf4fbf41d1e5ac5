"""Tests how SeaweedFS is inspected and how its migration is planned. make check-ansible runs this."""

import json
import os
import sys
import tempfile
import unittest

ROLE = os.path.join(os.path.dirname(__file__), "..", "roles", "weedd")
sys.path += [os.path.join(ROLE, "module_utils"), os.path.join(ROLE, "filter_plugins")]

import seaweedfs_files as files  # noqa: E402
import seaweedfs_options as options  # noqa: E402
import seaweedfs_plan as plan  # noqa: E402

PORTS = {"master": "9333", "volume": "8080"}


class Directory(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.dir = os.path.realpath(folder.name)

    def write(self, name, content):
        path = os.path.join(self.dir, name)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "wb") as f:
            f.write(content if isinstance(content, bytes) else content.encode())


class Options(Directory):
    def understand(self, *args, **environ):
        return options.understand(["/usr/bin/weed", *args], self.dir, {"HOME": self.dir + "/home", **environ})

    def test_what_is_no_server(self):
        for args in ["shell"], ["-v", "2", "benchmark"], ["upload", "-dir", "volume"], ["version", "master"], []:
            self.assertIsNone(self.understand(*args), args)
        self.assertEqual(self.understand("-logtostderr", "filer", "-s3"), {"role": "filer"})

    def test_each_role(self):
        p = self.understand("-v", "2", "master", "-port", "9444", "-mdir=./m")
        self.assertEqual((p["role"], p["port"], p["master_port"], p["dirs"]), ("master", 9444, 0, []))
        p = self.understand("volume", "-dir=a,/srv/b", "-dir.idx", "i", "-disk=hdd,ssd", "-mserver=x:9333", "-rack=r1")
        self.assertEqual((p["port"], p["dirs"], p["types"], p["index"], p["rack"]),
                         (8080, [self.dir + "/a", "/srv/b"], ["hdd", "ssd"], self.dir + "/i", "r1"))
        p = self.understand("server", "-dir=a,b", "-volume.dir.idx=i", "-volume.disk=ssd", "-volume.port=8081", "-master.port=9334", "-filer")
        self.assertEqual((p["port"], p["master_port"], p["types"], p["index"], p["clients"]),
                         (8081, 9334, ["ssd", "ssd"], self.dir + "/i", ["filer"]))
        p = self.understand("server", "-dir=a", "-volume=false")
        self.assertEqual((p["port"], p["master_port"], p["dirs"]), (0, 9333, []))

    def test_a_file_of_options_yields_to_variables_and_these_to_the_command_line(self):
        self.write("volume.conf", "# ours\n\ndir=a\n-port 8082\nwhiteList:10.0.0.0/8,10.1.1.1\ndir.idx=i\n")
        p = self.understand("volume", "-options=volume.conf", "-port=8083", DIR_IDX="j", PORT="1")
        self.assertEqual((p["dirs"], p["port"], p["allow"], p["index"]),
                         ([self.dir + "/a"], 8083, ["10.0.0.0/8", "10.1.1.1"], self.dir + "/j"))
        with self.assertRaises(OSError):
            self.understand("volume", "-options=gone.conf")

    def test_security(self):
        self.write("home/.seaweedfs/security.toml", """
            [guard]
            white_list = "10.0.0.1, 10.0.0.2"
            [jwt.signing]
            key = "secret"
            expires_after_seconds = 30
            [jwt.signing.read]
            key = ""
            [grpc]
            ca = "/ca.pem"
        """)
        p = self.understand("master", "-whiteList=10.0.0.3")
        self.assertEqual(p["allow"], ["10.0.0.1", "10.0.0.2", "10.0.0.3"])
        self.assertEqual((p["signs"], p["lives"], p["others"]), (["write"], {"write": 30, "read": 60}, ["grpc.ca"]))
        self.assertEqual(p["keys"], {"write": "secret", "read": ""})
        self.write("security.toml", '[jwt.signing]\nkey = "nearer"')
        self.assertEqual(self.understand("master")["keys"], {"write": "nearer", "read": ""})
        self.assertEqual(self.understand("master", WEED_JWT_SIGNING_READ_KEY="r")["keys"], {"write": "nearer", "read": "r"})
        self.write("security.toml", "this is not TOML")
        with self.assertRaises(ValueError):
            self.understand("master")


class Volumes(Directory):
    def volume(self, name, version=3, placement=0, ttl=0, revision=0, size=100, **vif):
        self.write(name + ".dat", bytes([version, placement, 1 if ttl else 0, ttl, 0, revision, 0, 0]) + bytes(size - 8))
        self.write(name + ".idx", b"")
        self.write(name + ".vif", json.dumps({"files": [], "replication": "", "bytesOffset": 4, "ecShardConfig": None, **vif}))

    def found(self):
        return {v["volume"]: v for v in files.volumes(self.dir)}

    def test_names_and_headers(self):
        self.volume("7", placement=1)
        self.volume("my_pics_8", version=2, ttl=3, revision=1, replication="010", readOnly=True)
        self.write("9.vif", "{broken")
        self.write("10.vif", '{"files": [{"backendType": "s3"}]}')
        self.write("_11.dat.old", "")
        for i in (0, 13):
            self.write("ec_12.ec%02d" % i, b"x" * 50)
        found = self.found()
        self.assertEqual(sorted(found), [7, 8, 10, 12])
        self.assertEqual((found[7]["copies"], found[7]["version"], found[7]["size"], found[7]["readonly"]), (2, 3, 100, False))
        v = found[8]
        self.assertEqual((v["collection"], v["copies"], v["version"], v["ends"], v["compacted"], v["readonly"]), ("my_pics", 2, 2, True, True, True))
        self.assertTrue(found[10]["remote"])
        self.assertEqual((found[12]["shards"], found[12]["size"]), ([0, 13], 100))

    def outlook(self, *hosts, adopt=True, signing=()):
        return plan.outlook({"weedd%d" % i: {"processes": [], "volumes": list(h.values()), "free": {self.dir: 1000}} for i, h in enumerate(hosts, 1)}, adopt, signing)

    def test_what_happens_to_each(self):
        self.volume("1", placement=1)
        self.volume("2")
        self.volume("3", readOnly=True)
        self.volume("4", version=2, size=2000)
        all_of_it = self.found()
        told = "\n".join(self.outlook(all_of_it, {2: all_of_it[2]})["told"])
        for want in ("4 volumes, 2.4 kB.", "Volumes with too few copies get the missing ones: 1.", "aside/: 2.", "makes them writable: 3.",
                     "on weedd1: up to 2 kB will be rewritten", "only be read until there is enough space"):
            self.assertIn(want, told)

    def test_shards_are_counted_over_all_hosts(self):
        half = {5: {"volume": 5, "collection": "", "dir": self.dir, "size": 1, "shards": [0, 1, 2, 3, 4]}}
        rest = {5: {**half[5], "shards": [5, 6, 7, 8, 9]}}
        self.assertEqual(self.outlook(half, rest)["refused"], [])
        self.assertIn("Too few shards", self.outlook(half, half)["refused"][0])

    def test_keys_differ(self):
        said = self.outlook({}, signing=[{"write": ["a"], "read": [""]}, {"write": ["b"], "read": [""]}])["refused"]
        self.assertEqual(len(said), 1)
        self.assertIn("writes", said[0])


class Misfits(Directory):
    def misfits(self, *all_args, disks=(), settings=None, roles=("master", "volume"), environ=None):
        ps = [options.understand(["weed", *args], self.dir, environ or {}) for args in all_args]
        return plan.misfits({"processes": ps, "clients": [], "weedd": []}, disks, roles, PORTS, settings or {}, {"data_center": "", "rack": ""})

    def test_one_line_for_each(self):
        disk = {"path": self.dir}
        for args, want, more in [
            (["volume", "-dir=a"], "into weedd_disks", {}),
            (["volume", "-dir=.", "-dir.idx=i"], "index: %s/i" % self.dir, {}),
            (["volume", "-dir=.", "-disk=ssd"], "type: ssd", {}),
            (["volume", "-dir=.", "-port=80"], "http: 80 under volume", {}),
            (["master"], "weedd_roles", {"roles": ["volume"]}),
            (["master", "-whiteList=10.1.1.1"], "allow", {}),
            (["volume", "-dir=.", "-rack=r1"], "weedd_rack", {}),
            (["master"], "write_life: 30s", {"environ": {"WEED_JWT_SIGNING_KEY": "k", "WEED_JWT_SIGNING_EXPIRES_AFTER_SECONDS": "30"}}),
            (["master"], "certificate", {"environ": {"WEED_HTTPS_MASTER_CERT": "k"}}),
            (["master"], "master_ca under tls", {"environ": {"WEED_HTTPS_MASTER_CA": "k", "WEED_JWT_SIGNING_KEY": "k"}}),
            (["server", "-dir=.", "-s3"], "also runs s3", {}),
        ]:
            said = self.misfits(args, disks=[disk], **more)
            self.assertEqual(len(said), 1, said)
            self.assertIn(want, said[0])

    def test_nothing_where_the_inventory_says_it(self):
        self.assertEqual(self.misfits(
            ["server", "-dir=.", "-volume.dir.idx=i", "-volume.disk=ssd", "-whiteList=10.1.1.1"],
            disks=[{"path": self.dir, "index": self.dir + "/i", "type": "ssd"}], settings={"access": {"allow": ["10.0.0.0/8"]}}), [])

    def test_weedd_under_the_name_weed_is_no_seaweedfs(self):
        with open(os.path.join(ROLE, "..", "..", "..", "go.mod"), encoding="utf-8") as f:
            module = f.readline().split()[1]
        self.write("ours", "\x7fELF\npath\t%s/daemon/weedd\nmod" % module)
        self.write("theirs", "\x7fELF\npath\tgithub.com/seaweedfs/seaweedfs/weed\nmod")
        self.assertEqual([options.is_weedd(os.path.join(self.dir, name)) for name in ("ours", "theirs")], [True, False])
        found = {"processes": [], "clients": [], "weedd": [{"pid": 7, "argv": ["weed", "server", "-dir=./my files"], "cwd": "/home/ops"}]}
        said = plan.misfits(found, [], ["master"], PORTS, {}, {})
        self.assertEqual(len(said), 1)
        self.assertIn("`weed server '-dir=./my files'`, process 7. Run that command in /home/ops with -toml", said[0])

    def test_a_filer_goes_on_once_it_may_delete(self):
        for role, admin, want in [("filer", [], "admin: [10.0.0.5]"), ("filer", ["10.0.0.0/24"], None), ("s3", [], None), ("mini", [], "stop it")]:
            found = {"processes": [], "clients": [{"role": role}], "weedd": []}
            said = plan.misfits(found, [], ["master"], PORTS, {"access": {"admin": admin}}, {}, "10.0.0.5")
            self.assertEqual(len(said), 1 if want else 0, said)
            self.assertIn(want or "", "".join(said))

    def test_several_volume_servers_on_one_host_become_one(self):
        self.assertEqual(self.misfits(["volume", "-dir=."], ["volume", "-dir=.", "-port=8081"], disks=[{"path": self.dir}]), [])


if __name__ == "__main__":
    unittest.main()
