package backupcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestARestoreFindsTheKeysOfAMasterOnItsHost(t *testing.T) {
	dir := t.TempDir()
	file, keys, clusterKey := filepath.Join(dir, "weedd.toml"), filepath.Join(dir, "store.key"), filepath.Join(dir, "cluster.key")
	for path, text := range map[string]string{
		keys: strings.Repeat("ab", 32), clusterKey: strings.Repeat("weedd", 8) + "key=",
		file: fmt.Sprintf("data = %q\naddress = \"127.0.0.1\"\nroles = [\"master\"]\ncluster_key = %q\n[master]\nexpect = 1\n[s3]\nencryption_key = %q\n", dir, clusterKey, keys),
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for config, want := range map[string]string{file: keys, filepath.Join(dir, "none.toml"): usualEncryptionKey} {
		if got := encryptionKeyOfHost([]string{"WEEDD_CONFIG=" + config}); got != want {
			t.Errorf("with %s the file is %s, want %s", config, got, want)
		}
	}
}
