package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"weedd/daemon/cli/admin"
	"weedd/daemon/cli/command"
	"weedd/volume"
)

// exitIncomplete is the exit code of work that was done as far as possible, and lacks files.
const exitIncomplete = command.ExitIncomplete

// connectAsAdmin connects to the cluster, and checks at once that a master accepts the caller as an
// admin. The first calls of a command need only the rights of a monitor, so their refusal would
// name the wrong remedy.
func connectAsAdmin(ctx context.Context, flags *command.AdminFlags, notices io.Writer) (*admin.Cluster, error) {
	c, err := flags.Connect(ctx, notices)
	if err != nil {
		return nil, err
	}
	err = c.Get(ctx, "/cluster/self", nil, new(struct{}))
	if err == nil {
		return c, nil
	}
	c.Close()
	if errors.Is(err, volume.ErrUnauthorized) {
		err = fmt.Errorf("this command needs an admin's rights; run it on a master's host or on one in access.admin, or give --token-file: %w", command.EscapeError(err))
	}
	return nil, err
}

// formatTime writes the time of a run as --at reads it.
func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
