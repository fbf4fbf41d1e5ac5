package masterhttp_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/cluster"
	"weedd/cluster/masterhttp"
	"weedd/volume"
	"weedd/volume/bulk/bulkhttp"
)

// noCopies is Options.Bulk for nodes without copies.
func noCopies(node cluster.NodeID) bulkhttp.Node {
	return bulkhttp.Sender(func(_ context.Context, c bulkhttp.Call) error {
		return volume.FromCode(volume.Code(volume.ErrNoVolume), string(node)+" has no volume "+c.Volume.String())
	})
}

// fromAddress serves the requests of a client as if they came from an address.
type fromAddress struct {
	address string
	h       http.Handler
}

func (f fromAddress) RoundTrip(r *http.Request) (*http.Response, error) {
	r, w := r.Clone(r.Context()), httptest.NewRecorder()
	r.RemoteAddr = f.address + ":5"
	f.h.ServeHTTP(w, r)
	return w.Result(), nil
}

func TestBulkCallsReachTheirNodeAndAreNotCounted(t *testing.T) {
	t.Parallel()
	s := newSingle(t, func(o *masterhttp.Options) { o.NoFiles = true })
	registry := prometheus.NewRegistry()
	registry.MustRegister(s.api.Collectors()...)
	counted := func() (requests float64) {
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, family := range families {
			for _, m := range family.Metric {
				requests += m.GetCounter().GetValue()
			}
		}
		return requests
	}
	describe := func(from string) error {
		e := bulkhttp.Endpoint{HTTP: fromAddress{from, s.api.Handler()}, URL: "http://10.0.0.1:9333/cluster/nodes/b/volumes", Stall: 1 << 40}
		_, err := bulkhttp.Sender(e.Send).Describe(t.Context(), 7, nil)
		return err
	}
	if err := describe(thisHost); !errors.Is(err, volume.ErrNoVolume) || err.Error() != "b has no volume 7" || counted() != 0 {
		t.Errorf("an admin gets %v, and %v is counted", err, counted())
	}
	if err := describe(others); !errors.Is(err, volume.ErrUnauthorized) || counted() == 0 {
		t.Errorf("others get %v, and %v is counted", err, counted())
	}
}
