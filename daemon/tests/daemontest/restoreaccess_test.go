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

// With TLS and tokens for everything, a restore needs an admin's token, and nothing more.
func TestAClosedClusterIsRestoredByAnAdmin(t *testing.T) {
	t.Parallel()
	Run(t, func(t *testing.T) {
		c, dir := closed(t), TempDir(t)
		first := c.Nodes[0]
		run := func(wantExit int, stdin, line string) string {
			t.Helper()
			env := cli.Env{Stdin: strings.NewReader(stdin), Dial: c.Dial, Environ: []string{"WEED_HTTPS_CLIENT_CA=" + first.Config.TLS.Cert}}
			out := Command(t.Context(), env, strings.Fields(strings.ReplaceAll(line, "DIR", dir)+" --master https://"+first.Self.MasterHTTP)...)
			if err := out.Want(wantExit); err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			if wantExit != 0 {
				return out.Stderr
			}
			return strings.TrimSpace(out.Stdout)
		}
		fid := strings.Fields(run(0, "secret", "put - --collection pics --replication 001"))[0]
		for _, n := range c.Nodes {
			n.Kill() // a reload does not apply the key
			n.Config.Access.Loopback = false
			n.Start()
		}
		c.AwaitReady()
		rules := access.Rules{WriteKey: []byte("write-key"), WriteLife: time.Hour}
		if err := os.WriteFile(filepath.Join(dir, "token"), []byte(rules.Token(access.AdminFileID, true)), 0o600); err != nil {
			t.Fatal(err)
		}
		const admin = " --token-file DIR/token"
		run(0, "", "backup DIR/backup"+admin)
		for _, step := range []struct{ mistake, remedy string }{
			{"rm " + fid, "restore DIR/backup " + fid},
			{"collection delete pics --yes" + admin, "restore DIR/backup"},
		} {
			run(0, "", step.mistake)
			if why := run(1, "", step.remedy); !strings.Contains(why, "access.admin") || !strings.Contains(why, "--token-file") {
				t.Errorf("%s without a token: %s", step.remedy, why)
			}
			run(1, "", "get "+fid)
			run(0, "", step.remedy+admin)
			if got := run(0, "", "get "+fid); got != "secret" {
				t.Errorf("after %s: %q", step.remedy, got)
			}
		}
	})
}
