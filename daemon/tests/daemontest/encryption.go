package daemontest

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/s3/data/seal"
)

// EncryptionKey is a line of a key file.
type EncryptionKey string

// Keys for tests.
const (
	KeyA EncryptionKey = "5d1c7e02a9b3486f90e1d2c3b4a5968778695a4b3c2d1e0f1f2e3d4c5b6a7988"
	KeyB EncryptionKey = "c0ffee11d4a7395e8b60f2193c7d5ea4b8160d9f27e3c5a1940b6d8e2f7a3c51"
	KeyC EncryptionKey = "q1L0cZ8mT3vY6xR9bN2dF5hJ8kM1pS4uW7yA0cE3gIk="
)

// ID returns the id of k.
func (k EncryptionKey) ID() seal.KeyID {
	keys, err := seal.ParseKeys([]byte(k))
	if err != nil {
		panic(err) // the test's own key is wrong
	}
	return keys.IDs()[0]
}

// WithEncryptionKeys gives a master a key file of its own, beside its data directory. Without keys it
// takes the setting away. Encryption stays off until Cluster.Encrypt. The file is named after its keys,
// because a running master forgets none that has been in the same file.
func WithEncryptionKeys(keys ...EncryptionKey) func(int, *config.Config) {
	return func(_ int, cfg *config.Config) {
		cfg.S3.EncryptionKey = ""
		if len(keys) == 0 {
			return
		}
		name := "s3-encryption"
		for _, k := range keys {
			name += "-" + k.ID().String()[:8]
		}
		cfg.S3.EncryptionKey = filepath.Join(filepath.Dir(cfg.Data), name+".key")
		WriteEncryptionKeys(cfg.S3.EncryptionKey, keys...)
	}
}

// WriteEncryptionKeys replaces a key file at once, so that no master reads half of it.
func WriteEncryptionKeys(path string, keys ...EncryptionKey) {
	var text strings.Builder
	for _, k := range keys {
		text.WriteString(string(k) + "\n")
	}
	if err := errors.Join(os.WriteFile(path+".new", []byte(text.String()), 0o600), os.Rename(path+".new", path)); err != nil {
		panic(err)
	}
}

// SetEncryptionKeys replaces the keys of a master, whether it runs or not.
func (n *Node) SetEncryptionKeys(keys ...EncryptionKey) {
	change := func(cfg *config.Config) { WithEncryptionKeys(keys...)(0, cfg) }
	if n.Running() {
		n.Reload(change)
	} else {
		change(&n.Config)
	}
}

// Encrypt gives all masters these keys, and makes the last one active. All masters must run. It
// returns the key file of one of them.
func (c *Cluster) Encrypt(keys ...EncryptionKey) (file string) {
	c.T.Helper()
	c.AwaitMetadata()
	for _, n := range c.Nodes {
		if n.Config.Has(cluster.RoleMaster) {
			n.SetEncryptionKeys(keys...)
		}
	}
	leader := c.Leader()
	if err := c.Weedd("s3 encryption use --master " + leader.Self.MasterHTTP).Want(0); err != nil {
		c.T.Fatal(err)
	}
	return leader.Config.S3.EncryptionKey
}
