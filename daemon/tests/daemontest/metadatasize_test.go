package daemontest_test

import (
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"testing"

	"weedd/daemon/tests/daemontest"
	"weedd/volume/base/testkit"
)

func TestTheStatusHasTheSizeOfTheMetadatasFiles(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		l := startBlobLab(t, oneFullNode, singleCopies)
		n := l.Nodes[0]
		for i := range 20 {
			l.must(n, http.MethodPut, fmt.Sprint("/", i), l.bytes(10))
		}
		testkit.Await(t, "the size is within a tenth of that of the files", func() error {
			var files int64
			err := filepath.Walk(filepath.Join(n.Config.Data, "names"), func(_ string, info fs.FileInfo, err error) error {
				if err == nil && !info.IsDir() {
					files += info.Size()
				}
				return err
			})
			if shown := n.MetadataState().Members[0].Size; shown < files*9/10 || shown > files*11/10 {
				return fmt.Errorf("it is %d, and the files have %d bytes", shown, files)
			}
			return err
		})
	})
}
