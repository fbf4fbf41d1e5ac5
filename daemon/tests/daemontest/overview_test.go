package daemontest_test

import (
	"strings"
	"testing"

	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

func TestTheOverviewGoesByTheReplicationOfS3UntilFilesAreStoredByID(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 3, daemontest.WithS3, fewVolumes)
		n := c.Nodes[0]
		awaitOutput := func(command string, texts ...string) {
			t.Helper()
			c.Await(command, func() error { return c.Weedd(command+" --master "+n.Self.MasterHTTP).Want(0, texts...) })
		}
		ofS3 := volume.ReservedCollection(c.AwaitMetadata().Store)
		awaitOutput("replication (default) 000")
		awaitOutput("replication " + ofS3 + " 001")
		awaitOutput("status", "in 2 copies", "run on the same machine")
		submitFile(c, n)
		awaitOutput("status", "in 1 copy", "some data is kept on only one")
	})
}

func TestTheConsoleKnowsThatAStoreWithFilesByIDPrintsNoToken(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3)
		if _, page, err := c.Nodes[0].Master("GET", "/ui/files"); !strings.Contains(string(page), `data-has-token="false"`) {
			t.Errorf("%v: %s", err, page)
		}
	})
}
