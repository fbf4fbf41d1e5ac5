package operator

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/cli/clitest"
	"weedd/daemon/cli/command"
)

func TestStatusWithoutALeaderShowsWhatAMasterKnows(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/cluster/known" {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_ = json.NewEncoder(w).Encode(cluster.View{ // the test fails without a response
			Nodes:    []cluster.ViewNode{{ID: "9f86d081884c7d65", URL: "10.0.0.2:8080"}},
			Problems: []cluster.ViewProblem{{Severity: cluster.SeverityError, What: "no master leads", Command: "weedd recover"}}})
	}))
	defer srv.Close()
	out, _, err := clitest.RunCommand(t, newStatusCommand(), "-m", srv.URL, "--timeout", "1s")
	if command.ExitCode(err) != command.ExitUnreachable || !strings.Contains(out, "10.0.0.2:8080  9f86d081884c7d65  away") || !strings.Contains(out, "→ weedd recover") {
		t.Errorf("%s%v", out, err)
	}
}
