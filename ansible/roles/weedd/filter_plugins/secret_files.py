"""Finds the files with the secrets of S3's access keys."""

import os


def secret_files(keys, directory):
    """The file of each key that is not absent. A relative path begins in the directory of the cluster key."""
    return [os.path.join(os.path.abspath(directory), os.path.expanduser(key.get("secret_file") or "s3-%s.key" % key["name"]))
            for key in keys if key.get("state") != "absent"]


class FilterModule:
    def filters(self):
        return {"secret_files": secret_files}
