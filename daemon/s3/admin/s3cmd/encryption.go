package s3cmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"weedd/daemon/cli/command"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/data/seal"
)

func newEncryptionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "encryption",
		Short: "Turn on encryption at rest, and rotate its keys",
		Long: `weedd can encrypt new objects and the secrets of access keys before it stores them. Every
master needs the same key file, whose path is set in s3.encryption_key. weedd never
generates a key: add the output of "openssl rand -hex 32" to the file as a new line.

Keep a copy of the file elsewhere. If you lose a key, you lose the objects that it has
encrypted, and their backups.`,
		Example: `  weedd s3 encryption use
  weedd s3 encryption status`,
	}
	cmd.AddCommand(newEncryptionStatusCommand(), newEncryptionUseCommand(), newResealCommand())
	return cmd
}

func newEncryptionStatusCommand() *cobra.Command {
	return listing(s3admin.EncryptionPath, describeEncryption, &cobra.Command{
		Use:   "status",
		Short: "Show which encryption keys are in use, and which each master has",
		Long: `Show the active encryption key, how much each key has encrypted, and which keys each
master has. Keys are shown by their ids, which are not secret.

The figures come from counters, so the command reads no object. After an object is deleted
or encrypted again, its old data still counts until it has left the trash, and
s3.garbage_after has passed.

Backups may need keys that the cluster no longer uses. "weedd backup list" shows them.` + adminHelp,
		Example: `  weedd s3 encryption status
  weedd s3 encryption status --json`,
	})
}

func describeEncryption(e s3admin.Encryption) string {
	lines := []string{"encryption is off"}
	if !e.ActiveKey.IsZero() {
		lines = []string{"new objects are encrypted with key " + e.ActiveKey.String(), "the store needs " + strings.Join(seal.Texts(e.NeededKeys), ", ")}
	}
	for _, m := range e.Masters {
		lines = append(lines, m.String())
	}
	text := strings.Join(lines, "\n") + "\n\n" + describeKeyUse(e)
	isOlder := func(use s3admin.KeyUse) bool { return use.ID != e.ActiveKey && use.Blobs > 0 }
	if !e.ActiveKey.IsZero() && !e.TrashUntil.IsZero() && (e.Plain.Bytes > 0 || slices.ContainsFunc(e.Sealed, isOlder)) {
		text += "\nthis counts the trash, which no reseal reaches\n" + adviseOnTrash(e.TrashUntil)
	}
	return text
}

// adviseOnTrash says how trash that lacks the active key goes away.
func adviseOnTrash(until time.Time) string {
	return fmt.Sprintf("  keep the older keys while it needs them, which is until about %s, and reseal again after a rewind\n"+
		"  to erase it now, for each bucket that weedd s3 trash lists: weedd s3 trash s3://BUCKET --empty\n", until.UTC().Format(time.RFC3339))
}

func describeKeyUse(e s3admin.Encryption) string {
	var b strings.Builder
	table := command.NewTable(&b)
	fmt.Fprintln(table, "KEY\tSIZE\tBLOBS\tSECRETS")
	for _, use := range e.Sealed {
		fmt.Fprintf(table, "%s\t%s\t%d\t%d\n", use.ID, command.FormatBytes(use.Bytes), use.Blobs, use.Secrets)
	}
	if e.Plain != (s3admin.PlainUse{}) {
		fmt.Fprintf(table, "plain\t%s\t-\t%d\n", command.FormatBytes(e.Plain.Bytes), e.Plain.Secrets)
	}
	table.Flush()
	return b.String()
}

func newEncryptionUseCommand() *cobra.Command {
	var o common
	cmd := &cobra.Command{
		Use:   "use [ID]",
		Short: "Turn on encryption, or switch to another key",
		Long: `Encrypt all new objects and secrets with the key that has this ID. Without ID, the last
key in the masters' key file is used. The first use turns encryption on, and it cannot be
turned off again. The command is refused until every master has the key, including masters
that are down.

Keep the older keys in the file: older objects need them, and so do backups.` + adminHelp,
		Example: `  weedd s3 encryption use
  weedd s3 encryption use 3f9c0a7be2d14c55`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var choice s3admin.KeyChoice
			if len(args) == 1 {
				if err := choice.Key.UnmarshalText([]byte(args[0])); err != nil {
					return command.UsageError("%v; weedd s3 encryption status shows the ids", err)
				}
			}
			var e s3admin.Encryption
			if err := o.post(cmd, s3admin.EncryptionPath, choice, &e); err != nil {
				return err
			}
			if !e.Changed {
				return o.print(cmd, e, fmt.Sprintf("key %s is active already\n", e.ActiveKey))
			}
			return o.print(cmd, e, fmt.Sprintf(afterUse, e.ActiveKey))
		},
	}
	o.addFlags(cmd)
	return cmd
}

const afterUse = `new objects and secrets are encrypted with key %s
  keep a copy of the key file outside the cluster: objects and backups are lost without it
  to encrypt what is stored already: weedd s3 encryption reseal
  secrets from before encryption stay readable in the masters' files and in older backups;
  give each such key a new one: weedd s3 key set NAME --rotate
`
