"""Reads the configuration of a SeaweedFS process from its command line, an options file, security.toml and its environment."""

import mmap
import os
import re
import tomllib

SERVERS = ("master", "volume", "server")
CLIENTS = ("filer", "s3", "webdav", "sftp", "iam", "mount", "fuse", "mini", "mq.broker")  # these use the masters, and keep running
KEYS = {"write": "jwt.signing.key", "read": "jwt.signing.read.key"}
LIVES = {"write": ("jwt.signing.expires_after_seconds", 10), "read": ("jwt.signing.read.expires_after_seconds", 60)}
ALLOW = "guard.white_list"
# The other settings in security.toml that restrict access.
OTHERS = ("grpc.ca", "https.master.cert", "https.master.ca", "https.volume.cert", "https.volume.ca",
          "jwt.filer_signing.key", "jwt.filer_signing.read.key")
PROGRAM = b"path\tweedd/daemon/weedd\n"  # Go's build info in weedd, whatever the file is called


def is_weedd(program):
    """Whether a program is weedd, which accepts SeaweedFS's commands under the name weed."""
    with open(program, "rb") as f, mmap.mmap(f.fileno(), 0, access=mmap.ACCESS_READ) as content:
        return content.find(PROGRAM) >= 0


def flags(args):
    """Parses a command line as Go does: -name=value, -name value, --name=value, -name."""
    found = {}
    rest = list(args)
    while rest:
        name = rest.pop(0)
        if not name.startswith("-"):
            continue
        name, equals, value = name.lstrip("-").partition("=")
        if not equals:
            value = rest.pop(0) if rest and not rest[0].startswith("-") else "true"
        found[name] = value
    return found


def options(args, cwd, environ):
    """Returns a function that looks up an option: in the command line, else a variable such as DIR_IDX, else the file of -options."""
    given, lines = flags(args), {}

    def said(name, default=""):
        return given.get(name) or environ.get(name.upper().replace(".", "_")) or lines.get(name) or default

    if said("options"):
        with open(os.path.join(cwd, said("options")), encoding="utf-8") as f:
            for line in f:
                name, *value = re.split("[= :]", line.strip().lstrip("-"), maxsplit=1)
                lines[name] = value[0] if value else "true"
    return said


def flat(table, before=""):
    """The values of a TOML table by dotted names."""
    for name, value in table.items():
        if isinstance(value, dict):
            yield from flat(value, before + name.lower() + ".")
        else:
            yield before + name.lower(), value


def security(cwd, environ, config_dir):
    """The file security.toml that is used, or "", and the settings in effect, by dotted names."""
    said, used = {}, ""
    for place in (config_dir, ".", os.path.join(environ.get("HOME", "/"), ".seaweedfs"), "/usr/local/etc/seaweedfs", "/etc/seaweedfs"):
        path = os.path.join(cwd, place, "security.toml")
        if place and os.path.isfile(path):
            with open(path, "rb") as f:
                said, used = dict(flat(tomllib.load(f))), os.path.normpath(path)
            break
    for name in (*KEYS.values(), *(name for name, _ in LIVES.values()), ALLOW, *OTHERS):
        value = environ.get("WEED_" + name.upper().replace(".", "_"))
        if value:
            said[name] = value
    return used, said


def words(value):
    """Parses a list as SeaweedFS does: comma-separated, or a TOML array."""
    return [w.strip() for w in (value if isinstance(value, list) else value.split(",")) if w.strip()]


def each(value, dirs):
    """An option's value for each directory: the option has one value for all, or a list."""
    values = value.split(",")
    return values if len(values) == len(dirs) else values[:1] * len(dirs)


def command(argv):
    """The index of the command in a command line. The word after an option without = may be its value."""
    for i, arg in enumerate(argv[1:], 1):
        if arg in SERVERS + CLIENTS:
            return i
        if not arg.startswith("-") and (i == 1 or "=" in argv[i - 1] or not argv[i - 1].startswith("-")):
            break
    return 0


def understand(argv, cwd, environ):
    """Interprets a weed command line. Returns None if it starts neither a server nor a client."""
    at = command(argv)
    if at == 0:
        return None
    role = argv[at]
    if role in CLIENTS:
        return {"role": role}
    said = options(argv[at + 1:], cwd, environ)
    used, secure = security(cwd, environ, flags(argv[1:at]).get("config_dir", ""))
    prefix = "volume." if role == "server" else ""
    volumes = role != "master" and said("volume") != "false"
    dirs = said("dir", environ.get("TMPDIR", "/tmp")).split(",") if volumes else []
    index = said(prefix + "dir.idx") if volumes else ""
    return {
        "role": role,
        "dirs": [os.path.realpath(os.path.join(cwd, d)) for d in dirs],
        "types": each(said(prefix + "disk"), dirs),
        "index": os.path.realpath(os.path.join(cwd, index)) if index else "",
        "port": int(said(prefix + "port", 9333 if role == "master" else 8080)) if dirs or role == "master" else 0,
        "master_port": int(said("master.port", 9333)) if role == "server" and said("master") != "false" else 0,
        "data_center": said("dataCenter"),
        "rack": said("rack"),
        "clients": [c for c in CLIENTS if role == "server" and said(c, "false") != "false"],
        "security": used,
        "lives": {use: int(secure.get(name, default)) for use, (name, default) in LIVES.items()},
        "allow": sorted({*words(said("whiteList")), *words(secure.get(ALLOW, ""))}),
        "others": [name for name in OTHERS if secure.get(name)],
        "signs": [use for use, name in KEYS.items() if secure.get(name)],
        "keys": {use: secure.get(name, "") for use, name in KEYS.items()},
    }
