"""Lists SeaweedFS's volumes in a directory from names, sizes and headers, without reading their data."""

import json
import os
import re

NAME = re.compile(r"(?:(.+)_)?([1-9]\d*)\.(dat|ec\d\d|vif)")


def info(path):
    """The fields of a .vif, by lower-case name. A file that is not JSON is ignored, as in SeaweedFS."""
    try:
        with open(path, encoding="utf-8") as f:
            fields = json.load(f)
    except (OSError, ValueError):
        return {}
    return {k.replace("_", "").lower(): v for k, v in fields.items()} if isinstance(fields, dict) else {}


def header(path):
    """Version, copies, whether it has a time to live, and whether it was compacted, from the super block."""
    with open(path, "rb") as f:
        b = f.read(8)
    if len(b) < 8:
        return {}
    return {"version": b[0], "copies": copies("%03d" % b[1]), "ends": b[3] != 0, "compacted": b[4:6] != b"\0\0"}


def copies(replication):
    return 1 + sum(int(digit) for digit in replication if digit.isdigit())


def volumes(directory):
    """Lists the volumes of a directory. For a volume in shards, it lists the shards that are here."""
    found = {}
    for name in sorted(os.listdir(directory)):
        match = NAME.fullmatch(name)
        if not match:
            continue
        collection, number, suffix = match.groups()
        volume = found.setdefault((collection, number), {
            "volume": int(number), "collection": collection or "", "dir": directory, "size": 0, "shards": []})
        path = os.path.join(directory, name)
        if suffix == "vif":
            about = info(path)
            volume["readonly"] = bool(about.get("readonly"))
            volume["remote"] = bool(about.get("files"))
            volume["large"] = about.get("bytesoffset") == 5
            volume["needs"] = (about.get("ecshardconfig") or {}).get("dataShards") or 10
            if about.get("replication"):
                volume["copies"] = copies(about["replication"])
            continue
        volume["size"] += os.path.getsize(path)
        if suffix == "dat":
            volume.update(header(path))
        else:
            volume["shards"].append(int(suffix[2:]))
    return [v for v in found.values() if v["size"] or v.get("remote")]


def free(directory):
    """The free space on the disk that the directory is on."""
    disk = os.statvfs(directory)
    return disk.f_bavail * disk.f_frsize
