package operator

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"weedd/cluster"
)

// interrupter is a terminal whose user ends the command on seeing the text last.
type interrupter struct {
	bytes.Buffer
	last   string
	cancel context.CancelFunc
}

func (w *interrupter) Write(p []byte) (int, error) {
	n, err := w.Buffer.Write(p)
	if strings.Contains(w.String(), w.last) {
		w.cancel()
	}
	return n, err
}

func TestEventsAreFollowedFromMasterToMaster(t *testing.T) {
	t.Parallel()
	began := time.Now().Add(-time.Hour)
	event := func(i int) cluster.Event {
		e := cluster.Event{ID: fmt.Sprint("e", i), Time: began.Add(time.Duration(i) * time.Second), Severity: "warn", What: fmt.Sprintf("thing %d happened", i)}
		if i == 2 {
			e.By = "10.9.9.9"
		}
		return e
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var asked atomic.Int32
	var masters []*httptest.Server
	for range 2 {
		masters = append(masters, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/cluster/status" {
				return
			}
			if r.URL.Path != "/cluster/events" || r.FormValue("volume") != "7" {
				t.Errorf("asked for %s", r.URL)
			}
			n := asked.Add(1)
			since, err := time.Parse(time.RFC3339, r.FormValue("since"))
			if err != nil {
				t.Error(err)
			}
			var answer struct {
				Events []cluster.Event `json:"events"`
			}
			for i := range min(int(n)+1, 4) { // one more event each time
				if e := event(i); !e.Time.Before(since) {
					answer.Events = append(answer.Events, e)
				}
			}
			json.NewEncoder(w).Encode(answer)
			if n == 1 {
				go masters[0].CloseClientConnections()
				go masters[0].Close()
			}
		})))
	}
	defer masters[1].Close()
	out := interrupter{last: "thing 3 happened", cancel: cancel}
	var errOut bytes.Buffer
	cmd := newEventsCommand()
	cmd.SetArgs([]string{"--follow", "--volume", "7", "--master", masters[0].Listener.Addr().String(), "--master", masters[1].Listener.Addr().String()})
	cmd.SetOut(&out)
	cmd.SetErr(&errOut)
	if err := cmd.ExecuteContext(ctx); err != nil {
		t.Fatal(err, errOut.String())
	}
	var want strings.Builder
	for i := range 4 {
		by := ""
		if i == 2 {
			by = " (requested by 10.9.9.9)"
		}
		fmt.Fprintf(&want, "%s  warn   thing %d happened%s\n", event(i).Time.Local().Format(time.DateTime), i, by)
	}
	if out.String() != want.String() {
		t.Errorf("printed\n%swant\n%s%s", &out, &want, &errOut)
	}
}
