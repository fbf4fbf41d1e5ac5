"""Plans a migration from what the module seaweedfs found: what the inventory lacks, and what happens to each volume."""

import ipaddress
import posixpath
import shlex
from collections import defaultdict

SHOWN = 20  # the most volumes listed in one line


def misfits(found, disks, roles, ports, settings, place, address=""):
    """Lists what a migration would lose or make unreachable on a host, each with the fix for the inventory."""
    out = []
    by_path = {posixpath.normpath(d["path"]): d for d in disks}
    access = settings.get("access", {})
    at = {"master": set(), "volume": set()}  # the ports of weed; there may be several servers on one host
    for p in found["processes"]:
        for path, kind in zip(p["dirs"], p["types"]):
            disk = by_path.get(path)
            wanted = {"path": path, "index": p["index"], "type": kind}
            if disk is None:
                out.append("weed keeps volumes in %s: put {%s} into weedd_disks of this host. If the directory is on a separate disk, "
                           "also set mount to its mount point." % (path, ", ".join("%s: %s" % item for item in wanted.items() if item[1])))
                continue
            if p["index"] not in ("", path, posixpath.normpath(disk.get("index") or "")):
                out.append("weed keeps the indexes of %s in another directory: add index: %s to its entry in weedd_disks." % (path, p["index"]))
            if kind not in ("", "hdd", disk.get("type")):
                out.append("weed uses %s as a disk of type %s: add type: %s to its entry in weedd_disks." % (path, kind, kind))
        at["master"].add(p["port"] if p["role"] == "master" else p["master_port"])
        at["volume"].add(p["port"] if p["dirs"] else 0)
        for name, value in place.items():
            if p[name] not in ("", "DefaultDataCenter", "DefaultRack", value):
                out.append("weed places this host in %s: set weedd_%s, because the placement of copies depends on it." % (p[name], name))
        if p["allow"] and not access.get("allow"):
            out.append("SeaweedFS lets only %s write, but weedd would let everybody write: put these addresses into weedd_settings, as access: {allow: [...]}."
                       % ", ".join(p["allow"]))
        for use in p["signs"]:
            life, default = "%ds" % p["lives"][use], {"write": "10s", "read": "60s"}[use]
            if life != default and use + "_life" not in access:
                out.append("Tokens are valid for %s: set %s_life: %s under access in weedd_settings." % (life, use, life))
        if {"https.master.cert", "https.volume.cert"} & {*p["others"]} and not settings.get("tls", {}).get("cert"):
            out.append("weed serves HTTPS: put a certificate on the hosts, and name it under tls in weedd_settings.")
        for role in roles:
            if "https.%s.ca" % role in p["others"] and not any(settings.get("tls", {}).get(key) for key in ("ca", role + "_ca")):
                out.append("weed requires client certificates (https.%s.ca), but weedd would not: put their authority on the hosts, "
                           "and name it as %s_ca under tls in weedd_settings." % (role, role))
        if p["clients"]:
            out.append("weed server also runs %s, which weedd does not replace: start that as a separate process (weed %s -h), and weed server without it."
                       % (" and ".join(p["clients"]), p["clients"][0]))
    for role, own in at.items():
        own.discard(0)
        if own and (role not in roles or int(ports[role]) not in own):
            out.append("weed runs a %s server on port %d, but weedd would not: put %s into weedd_roles, and set http: %d under %s in weedd_settings."
                       % (role, min(own), role, min(own), role))
    above = [p["role"] for p in found["clients"]]
    if "mini" in above:
        out.append("weed mini runs here, with its own master, volume server and state: stop it once nobody uses it.")
    if "filer" in above and not listed(address, access.get("admin", [])):
        out.append("weed filer runs here and will keep running, but would be unable to delete files on other hosts: set access: {admin: [%s]} in weedd_settings." % address)
    for p in found["weedd"]:
        typed = " ".join(map(shlex.quote, p["argv"]))
        out.append("This is weedd, not SeaweedFS: `%s`, process %d. Run that command in %s with -toml appended to see how to turn it into "
                   "a service on the same files." % (typed, p["pid"], p["cwd"]))
    return list(dict.fromkeys(out))


def listed(address, networks):
    """Whether an address is in a list of addresses and networks."""
    return any(ipaddress.ip_address(address) in ipaddress.ip_network(n, strict=False) for n in networks)


def some(volumes):
    """Lists volume numbers, at most SHOWN of them."""
    names = ["%d" % v for v in sorted(volumes)]
    return ", ".join(names[:SHOWN]) + (" and %d more" % (len(names) - SHOWN) if len(names) > SHOWN else "")


def size(n):
    for unit in ("bytes", "kB", "MB", "GB"):
        if n < 1000:
            return "%.3g %s" % (n, unit)
        n /= 1000
    return "%.4g TB" % n


def outlook(hosts, adopt, keys):
    """Describes what happens to the volumes of all hosts (keyed by name): lines to show, and reasons to refuse the migration."""
    told, refused = [], []
    copies, shards = defaultdict(list), defaultdict(list)
    for v in ({**v, "host": host} for host, found in hosts.items() for v in found["volumes"]):
        (shards if v["shards"] else copies)[v["volume"]].append(v)
    every = [v for group in (copies, shards) for vs in group.values() for v in vs]
    told.append("%d volumes, %s." % (len({*copies, *shards}), size(sum(v["size"] for v in every))))

    access = {name for found in hosts.values() for p in found["processes"] for name in p["signs"] + p["others"]}
    if access & {"write", "read"}:
        told.append("Tokens are required as before, with the same keys. The keys are saved next to the cluster key, and only weedd gets them.")
    if "grpc.ca" in access:
        told.append("Certificates for gRPC are not carried over: weedd's nodes use TLS among themselves, based on the cluster key. If filers and tools present certificates, set ca, cert and key under grpc in weedd_settings.")
    if any(name.startswith("jwt.filer") for name in access):
        told.append("The filers' keys stay with the filers.")

    def tell(numbers, what):
        if numbers:
            told.append("%s: %s." % (what, some(numbers)))

    def having(field):
        return {n for n, vs in copies.items() if any(v.get(field) for v in vs)}

    for use in ("write", "read"):
        if len({key for of_host in keys for key in of_host[use]}) > 1:
            refused.append("SeaweedFS's processes sign tokens for %ss with different keys, or some have no key: give them all the same "
                           "security.toml, and restart them." % use)
    away = having("remote")
    if away:
        refused.append("The data of these volumes is on a remote tier, which weedd cannot read; fetch it with volume.tier.download in weed shell: %s."
                       % some(away))
    torn = {n for n, vs in shards.items() if len({s for v in vs for s in v["shards"]}) < max(v.get("needs", 10) for v in vs)}
    if torn:
        refused.append("Too few shards of these volumes are on these hosts to read them. Is a volume server missing in the inventory? "
                       "If the shards are permanently lost, move the remaining ones out of the directories: %s." % some(torn))
    tell(shards.keys() - torn, "Erasure-coded volumes stay as they are; their files can be read and deleted")
    if not adopt:
        told.append("All other volumes can only be read, because master.adopt is false.")
        return {"told": told, "refused": refused}
    marked = {n for n, vs in copies.items() if all(v.get("readonly") for v in vs)}
    fixed = marked | having("large")
    tell(marked, "Read-only volumes stay as they are, until weedd readonly --undo makes them writable")
    tell(having("large"), "Volumes with 5-byte offsets (for more than 32 GB) stay as they are; their files can only be read")
    ours = {n: vs for n, vs in copies.items() if n not in fixed | away}
    unlike = {n for n, vs in ours.items() if len({(v["collection"], v.get("version"), v.get("ends")) for v in vs}) > 1}
    tell(unlike, "Different volumes that share a number stay as they are; their files can only be read")
    tell({n for n, vs in ours.items() if len(vs) > vs[0].get("copies", 1)} - unlike,
         "Volumes with too many copies are merged, keeping the newest version of each file; the extra copies go to aside/")
    tell({n for n, vs in ours.items() if len(vs) < vs[0].get("copies", 1)},
         "Volumes with too few copies get the missing ones")
    tell({n for n, vs in ours.items() if any(v.get("ends") for v in vs)}, "Volumes with a time to live are deleted within minutes if they have expired")
    anew = defaultdict(int)
    for v in (v for vs in ours.values() for v in vs if v.get("version", 3) < 3 or v.get("compacted")):
        anew[v["host"], v["dir"]] += v["size"]
    for (host, path), need in sorted(anew.items()):
        free = hosts[host]["free"][path]
        told.append("%s on %s: up to %s will be rewritten, and the originals kept in aside/; %s are free.%s" % (
            path, host, size(need), size(free), "" if need < free else " Volumes that do not fit can only be read until there is enough space."))
    return {"told": told, "refused": refused}


class FilterModule:
    def filters(self):
        return {"seaweedfs_misfits": misfits, "seaweedfs_outlook": outlook}
