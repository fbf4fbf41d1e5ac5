"""Writes paths as systemd's unit files need them."""

import re


def mount_unit(path):
    """The name of the unit for a mount point, as systemd-escape --path --suffix=mount prints it."""
    plain = "/".join(part for part in path.split("/") if part not in ("", "."))
    escaped = re.sub(rb"^\.|[^A-Za-z0-9:_./]", lambda m: b"\\x%02x" % ord(m[0]), plain.encode())
    return (escaped.decode().replace("/", "-") or "-") + ".mount"


def word(text):
    """One word in a list of paths. It has quotes only if it needs them, because a changed drop-in restarts its node."""
    text = text.replace("%", "%%")
    if re.search(r"""[\s"'\\:]""", text):
        return '"%s"' % re.sub(r'["\\]', r"\\\g<0>", text)
    return text


class FilterModule:
    def filters(self):
        return {"systemd_mount_unit": mount_unit, "systemd_word": word}
