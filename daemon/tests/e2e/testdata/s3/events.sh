# shellcheck shell=bash
# start, list, page.json and page.py are as EVENTS.md prints them.
export MC_HOST_weedd=${TWO/\/\////$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY@}
mc mb weedd/events
start
for key in old/dog.jpg new/dog.png 'new/my cat.jpg'; do
  printf meow | mc pipe "weedd/events/$key"
done
mc rm 'weedd/events/new/my cat.jpg'
await_event ObjectRemoved:Delete
list | grep "thumbs  *webhook .*$RECEIVER/events"

python3 - <<'END'
import json, os
from page import is_genuine

def has_fields(got, want):
    if isinstance(want, dict):
        return all(has_fields(got[name], value) for name, value in want.items())
    if isinstance(want, list):
        return has_fields(got[0], want[0])
    return type(got) is type(want)

secret = open("thumbs.secret").read()
requests = [json.loads(line) for line in open(os.environ["RECEIVED"])]
for r in requests:
    assert is_genuine(secret, r, r["body"].encode()), r
    assert not is_genuine(secret, r, r["body"].encode() + b" "), r
test, created, removed = [json.loads(r["body"]) for r in requests]
assert test["Event"] == "s3:TestEvent" and "Records" not in test, test
assert has_fields(created, json.load(open("page.json"))), created
first, second = [m["Records"][0]["s3"]["object"] for m in (created, removed)]
assert first["key"] == second["key"] == "new/my+cat.jpg" and first["sequencer"] < second["sequencer"], (first, second)
END
weedd s3 target remove thumbs --yes
test -z "$(mc event ls weedd/events)"
mc rb --force weedd/events
