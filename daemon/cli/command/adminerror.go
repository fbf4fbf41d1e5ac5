package command

import (
	"errors"

	"weedd/daemon/admin"
)

// WithAdminExitCode gives an error of admin.Cluster the exit code that tells no response from a refusal.
func WithAdminExitCode(err error) error {
	if errors.Is(err, admin.ErrNoMaster) {
		return WithExitCode(ExitUnreachable, err)
	}
	return err
}
