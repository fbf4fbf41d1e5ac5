// Package transfer has the commands that move files to or from a cluster.
//
// put, get, stat and rm work on single files. upload stores a tree and writes a manifest, from
// which download restores it. ls prints what is stored, in a form that download and rm read too.
// A draft is the manifest of an upload that has not finished.
package transfer

import "github.com/spf13/cobra"

// Commands returns the commands of this package.
func Commands() []*cobra.Command {
	return []*cobra.Command{newPutCommand(), newGetCommand(), newRmCommand(), newStatCommand(), newUploadCommand(), newDownloadCommand()}
}
