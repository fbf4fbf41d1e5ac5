package daemontest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"weedd/daemon/cli"
	"weedd/volume/web/access"
)

// With TLS, tokens for everything and no host in any list, a backup needs an admin's token, and
// nothing more. Without one it ends at once.
func TestAClosedClusterIsBackedUpByAnAdmin(t *testing.T) {
	t.Parallel()
	Run(t, func(t *testing.T) {
		c, dir := closed(t), TempDir(t)
		first := c.Nodes[0]
		run := func(wantExit int, line string) string {
			t.Helper()
			env := cli.Env{Stdin: strings.NewReader("secret"), Dial: c.Dial, Environ: []string{"WEED_HTTPS_CLIENT_CA=" + first.Config.TLS.Cert}}
			out := Command(t.Context(), env, strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)
			if err := out.Want(wantExit); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			return out.Text()
		}
		master := " --master https://" + first.Self.MasterHTTP
		fid := strings.Fields(run(0, "put - --replication 001"+master))[0]
		for _, n := range c.Nodes {
			n.Stop()
			rules := &n.Config.Access
			rules.Loopback, rules.Allow, rules.Admin = false, []string{"192.0.2.1"}, []string{"192.0.2.1"}
			n.Start()
			c.AwaitReady()
		}
		began := time.Now()
		if said := run(1, "backup DIR/backup"+master); !strings.Contains(said, "needs an admin's rights") || time.Since(began) > time.Second {
			t.Errorf("after %v: %s", time.Since(began), said)
		}
		rules := access.Rules{WriteKey: []byte("write-key"), WriteLife: time.Hour}
		if err := os.WriteFile(filepath.Join(dir, "token"), []byte(rules.Token(access.AdminFileID, true)), 0o600); err != nil {
			t.Fatal(err)
		}
		run(0, "backup DIR/backup --token-file DIR/token"+master)
		if got := run(0, "restore DIR/backup "+fid+" -o -"); !strings.Contains(got, "secret") {
			t.Errorf("the backup has %q", got)
		}
	})
}
