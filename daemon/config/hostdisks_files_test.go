package config

import (
	"strings"
	"testing"
)

func TestNoDiskHoldsWhatAllNodesNeed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ variable, want string }{
		{"WEEDD_CLUSTER_KEY=/mnt/disk1/cluster.key", "cluster_key: lies on the disk at /mnt/disk1,"},
		{"WEEDD_S3_ENCRYPTION_KEY=/mnt/x/../disk3/keys/s3.key", "s3.encryption_key: lies on the disk at /mnt/disk3,"},
		{"WEEDD_S3_AUDIT_LOG=/mnt/disk2/audit.jsonl", "s3.audit_log: lies on the disk at /mnt/disk2,"},
		{"WEEDD_S3_ENCRYPTION_KEY=/mnt/disk10/s3.key", ""},
	} {
		l := onHost("127.0.0.1")
		l.Env = []string{c.variable}
		_, err := l.Parse("weedd.toml", []byte("address = \"127.0.0.1\"\nroles = [\"master\", \"volume\"]\ndisks = [\"/mnt/disk{1...3}\"]\n[master]\n[volume]\n[s3]\n"))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.variable, err)
		}
	}
}

func TestAHostWithDisksNeedsAClusterKeyOnlyForOtherHosts(t *testing.T) {
	t.Parallel()
	for join, needsKey := range map[string]bool{"[]": false, `["10.0.0.2"]`: true} {
		text := "roles = [\"master\", \"volume\"]\ndisks = [\"/mnt/disk{1...3}\"]\n[master]\n[volume]\n[gossip]\njoin = " + join
		if _, err := onHost("10.0.0.1").Parse("weedd.toml", []byte(text)); (err != nil) != needsKey {
			t.Errorf("join = %s: %v", join, err)
		}
	}
}
