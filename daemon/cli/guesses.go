package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// aliases has the other names of subcommands.
var aliases = map[string][]string{
	"list": {"ls"}, "ls": {"list"}, "add": {"create"}, "remove": {"rm", "delete"}, "delete": {"rm", "remove"},
	"key": {"keys"}, "bucket": {"buckets"}, "target": {"targets"},
}

// addAliases gives cmd its other names. The subcommands of a command with operands get none, because
// "weedd backup ls" may name an existing backup. "weedd rm" has none either: it deletes all files of a
// list without asking, which somebody who types "weedd remove NAME" may not mean.
func addAliases(cmd *cobra.Command) {
	if parent := cmd.Parent(); parent.Use == parent.Name() {
		cmd.Aliases = aliases[cmd.Name()]
	}
}

// guesses has the first words of commands that users of other programs try, and what to use instead.
// It only replaces the error of a wrong command line, so it cannot change what a valid one does.
var guesses = []struct{ typed, instead string }{
	{"s3 ls, s3 list", "`weedd s3 bucket list` lists the buckets, and `weedd ls s3://BUCKET` the objects of one"},
	{"mb, s3 mb", "`weedd s3 bucket add BUCKET --owner KEY` creates a bucket"},
	{"rb, s3 rb", "`weedd s3 bucket remove BUCKET` deletes an empty bucket"},
	{"bucket, buckets, s3 bucket info, s3 bucket show", "`weedd s3 bucket list` shows the buckets, and `weedd s3 bucket add BUCKET` creates one"},
	{"key, keys, user, admin user, s3 user, s3 key info, s3 key show", "`weedd s3 key list` shows the keys, and `weedd s3 key add NAME` creates one"},
	{"policy, admin policy", "`weedd s3 policy put POLICY FILE` adds a named policy, and `weedd s3 policy attach POLICY --key NAME` gives it to a key"},
	{"bucket allow, s3 bucket allow", "`weedd s3 key set NAME --write BUCKET` gives a key access to a bucket; bucket policies are set with an S3 client"},
	{"s3 key rotate", "`weedd s3 key set NAME --rotate` replaces an access key and its secret"},
	{"cp, s3 cp, s3 mv, s3 sync, s3 rm, s3 get, s3 put, s3 presign, get s3://, rm s3://", "objects are copied and deleted with an S3 client, such as aws, mc or rclone; `weedd s3 key add NAME` creates a key for it"},
	{"mirror, s3 mirror", "`weedd s3 target add NAME --mirror URL --bucket BUCKET` keeps a copy of a bucket in another S3"},
	{"import, migrate, s3 migrate, s3 move, s3 bucket import, bucket import, admin cluster", "`weedd s3 import URL --dry-run` shows what an import from MinIO or another S3 would bring"},
	{"delete, remove", "`weedd rm ID` deletes a file, `weedd s3 bucket remove BUCKET` an empty bucket, and `weedd s3 key remove NAME` a key"},
	{"info, health, stats, cluster, admin info, s3 status, get nodes, master ls, master list", "`weedd status` shows the nodes and their problems"},
	{"node, nodes, layout", "`weedd status` lists the nodes, and `weedd drain NODE` empties one; a new node joins by itself"},
	{"decommission, admin decommission", "`weedd drain NODE` moves all data off a node"},
	{"heal, admin heal", "repairs are automatic; `weedd repair --dry-run` shows what is left to repair"},
	{"mend, rescue, emergency", "`weedd fix` leads through an emergency"},
	{"log, logs", "`weedd events` shows what has happened in the cluster, and `journalctl -u weedd` the log of this node"},
	{"collection ls, collection list", "`weedd ls` lists the collections"},
	{"config get, config view", "`weedd config show` prints the configuration"},
	{"start, serve, daemon", "`weedd run` starts a node, and `weedd weed server` starts one with SeaweedFS's flags"},
	{"stop, restart", "`weedd status --whole` says whether the cluster can spare a node, and `systemctl stop weedd` stops this one"},
	{"filer, shell", "`weedd weed --help` says which of SeaweedFS's commands weedd has"},
}

// answerGuess returns what to use instead of a wrong command line, or "". The longest match wins.
func answerGuess(args []string) (instead string) {
	line := strings.Replace(strings.Join(args, " "), "s3://", "s3:// ", 1) + " " // so that any bucket matches
	longest := 0
	for _, g := range guesses {
		for typed := range strings.SplitSeq(g.typed, ", ") {
			if strings.HasPrefix(line, typed+" ") && len(typed) > longest {
				longest, instead = len(typed), g.instead
			}
		}
	}
	return instead
}
