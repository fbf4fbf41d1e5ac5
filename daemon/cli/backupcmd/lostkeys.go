package backupcmd

import (
	"context"
	"fmt"
	"io"

	"weedd/daemon/backup"
	"weedd/daemon/cli/command"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/data/seal"
)

// parseLostKeys reads --accept-lost-key. Its error does not quote the text, which may be a key.
func parseLostKeys(texts []string) (ids []seal.KeyID, _ error) {
	for _, text := range texts {
		id, err := seal.ParseKeyID(text)
		if err != nil {
			return nil, command.UsageError("--accept-lost-key: %w", err)
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// withHostKeys adds the keys of a master on this host to a policy. Any other host knows only what the runs say.
func withHostKeys(ctx context.Context, policy backup.Retention) backup.Retention {
	if keys, err := keyring.ReadFile(encryptionKeyOfHost(command.EnvOf(ctx).Environ)); err == nil {
		policy.HostKeys = keys.IDs()
	}
	return policy
}

func warnOfLostKeys(out io.Writer, r backup.Run) {
	if lost := r.LostKeys(r.HeldKeys); len(lost) > 0 {
		fmt.Fprintf(out, "warning: this backup needs the %s, which no master has in its file. So it does not count as good, "+
			"and a prune keeps the last one that needs no lost key; `weedd status` says what to do\n", nameKeys(lost))
	}
}

// describeKeys continues the state of a run that needs a lost key.
func (r listedRun) describeKeys() string {
	if len(r.LostKeys) > 0 {
		return "; not good: no master has the " + nameKeys(r.LostKeys)
	}
	if len(r.AcceptedKeys) > 0 {
		return "; accepted as lost: the " + nameKeys(r.AcceptedKeys)
	}
	return ""
}
