package daemontest_test

import (
	"errors"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/client"
	"weedd/daemon/tests/daemontest"
	"weedd/volume"
)

// What weedd stat shows and weedd rm is told.
func TestAClientLearnsWhenAFileExpiresAndWhyItStays(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1)
		cl, err := client.New(client.Options{Masters: []string{c.AwaitWhole().Leader.Address}, Dial: c.Dial})
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		var id volume.FileID
		for _, tt := range []struct {
			query, collection string
			size              int
			ttl               time.Duration
		}{
			{"collection=pics&ttl=3d&ts=1000000000", "pics", 1, 72 * time.Hour}, // the client's time is not what counts
			{"collection=pics&ttl=3d&maxMB=1", "pics", 2 << 20, 72 * time.Hour},
			{"", "", 1, 0},
		} {
			before := time.Now().Add(-time.Second)
			fid, err := c.Nodes[0].Submit(tt.query, make([]byte, tt.size))
			if err == nil {
				id, err = volume.ParseFileID(fid)
			}
			if err != nil {
				t.Fatal(err)
			}
			o, err := cl.Stat(t.Context(), id)
			stored := o.Expires.Add(-tt.ttl)
			if err != nil || o.Collection == nil || *o.Collection != tt.collection || o.Expires.IsZero() != (tt.ttl == 0) ||
				tt.ttl > 0 && (stored.Before(before) || stored.After(time.Now())) {
				t.Errorf("%q: %+v, %v", tt.query, o, err)
			}
		}
		c.Operate(cluster.Operation{ReadOnly: &cluster.ReadOnly{Volumes: []volume.ID{id.Volume}}})
		var failed *client.OperationError
		if err := cl.Remove(t.Context(), id); !errors.Is(err, volume.ErrReadOnly) || !errors.As(err, &failed) || failed.Attempts != 1 {
			t.Errorf("a delete in a read-only volume: %v", err)
		}
	})
}
