package daemontest_test

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/daemon/alerts/alertstest"
	"weedd/daemon/alerts/channel"
	"weedd/daemon/config"
	"weedd/daemon/tests/daemontest"
)

// startWithInbox starts three hosts with two copies of a file, whose messages go to the inbox.
func startWithInbox(t *testing.T) (*daemontest.Cluster, *alertstest.Inbox) {
	c := daemontest.New(t)
	l, err := c.Net.Listen("127.0.0.1:2586", net.KeepAliveConfig{})
	if err != nil {
		t.Fatal(err)
	}
	inbox := alertstest.Serve(l)
	t.Cleanup(inbox.Close)
	c.Start(3, func(_ int, cfg *config.Config) {
		cfg.Alerts.To, cfg.Alerts.Heartbeat = []channel.Address{inbox.Channel()}, inbox.Heartbeat()
	})
	c.Nodes[0].AwaitSubmit("replication=001", []byte("a file"))
	c.AwaitWhole()
	return c, inbox
}

// wantMessages lets fake time pass. Then the inbox must have one message for each text, in all.
func wantMessages(t *testing.T, inbox *alertstest.Inbox, after time.Duration, texts ...string) {
	t.Helper()
	time.Sleep(after)
	has := func(m alertstest.Message, text string) bool { return strings.Contains(m.Subject+"\n"+m.Body, text) }
	if !slices.EqualFunc(inbox.Messages(), texts, has) {
		t.Fatalf("want %q, got %+v", texts, inbox.Messages())
	}
}

// wantVerdict asks each running master's URL for monitors, and the command's flag.
func wantVerdict(t *testing.T, c *daemontest.Cluster, isHealthy bool) {
	t.Helper()
	for _, n := range c.Running() {
		status, body, err := n.Master(http.MethodGet, "/cluster/healthy")
		if err != nil || len(body) > 0 || (status == http.StatusOK) != isHealthy {
			t.Errorf("%s answers %d %q, %v", n.Config.Address, status, body, err)
		}
	}
	if out := c.Weedd("status --healthy --master " + c.Running()[0].Self.MasterHTTP); (out.Exit == 0) != isHealthy {
		t.Errorf("weedd status --healthy: %+v", out)
	}
}

func TestThreeMastersTellOfLostHostsOnce(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, inbox := startWithInbox(t)
		wantVerdict(t, c, true)
		first := c.Leader()
		first.Kill()
		lostHost := "master " + first.Self.MasterHTTP + " is down"
		wantMessages(t, inbox, 8*time.Minute, lostHost)
		wantVerdict(t, c, false)
		if time.Since(inbox.LastBeat()) > time.Minute {
			t.Error("the new leader sends no heartbeat")
		}

		c.Leader().Kill()
		wantMessages(t, inbox, 8*time.Minute, lostHost, "no master leads: 1 of 3")
		wantVerdict(t, c, false)
		if time.Since(inbox.LastBeat()) < 7*time.Minute {
			t.Error("the heartbeat goes on without a leader")
		}

		for _, n := range c.Nodes {
			if !n.Running() {
				n.Start()
			}
		}
		c.AwaitWhole()
		wantMessages(t, inbox, 13*time.Minute, lostHost, "no master leads", ": healthy\nNo longer listed:")
		wantVerdict(t, c, true)
	})
}

func TestMastersThatKeepDyingTellOfALostHost(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, inbox := startWithInbox(t)
		lost, others := c.Nodes[0], c.Nodes[1:]
		lost.Kill()
		for range 3 {
			time.Sleep(3 * time.Minute)
			for _, n := range others {
				n.Kill()
			}
			for _, n := range others {
				n.Start()
			}
		}
		wantMessages(t, inbox, time.Minute, "master "+lost.Self.MasterHTTP+" is down")
	})
}

func TestARollingRestartTellsNothing(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, inbox := startWithInbox(t)
		for _, n := range c.Nodes {
			n.Stop()
			wantMessages(t, inbox, 7*time.Minute)
			n.Start()
			c.AwaitWhole()
		}
		wantMessages(t, inbox, time.Minute)
	})
}

func TestADeadChannelShowsInTheTestAndTheStatusWithoutItsURL(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c, inbox := startWithInbox(t)
		var shown strings.Builder
		want := func(command string, code int, texts ...string) {
			t.Helper()
			out := c.Weedd(command + " --master " + c.Nodes[0].Self.MasterHTTP)
			shown.WriteString(out.Stdout + out.Stderr)
			if out.Exit != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out.Stdout, text) }) {
				t.Errorf("weedd %s: want %d and %q, got %+v", command, code, texts, out)
			}
		}
		want("alerts test", 0, "channel 1  accepted", "heartbeat  accepted")
		wantMessages(t, inbox, 0, "a test", "a test", "a test")

		c.Expect("a message to the owner cannot be sent")
		inbox.Refuse(true)
		c.Nodes[1].Reload(func(cfg *config.Config) { cfg.Alerts = config.Default().Alerts })
		c.Nodes[2].Kill()
		want("alerts test", 1, "502 Bad Gateway", "has neither alerts.to", "failed: its master")
		c.Nodes[1].Reload(func(cfg *config.Config) { cfg.Alerts = c.Nodes[0].Config.Alerts })
		time.Sleep(7 * time.Minute)
		want("status", 1, "messages do not reach channel 1", "502 Bad Gateway")
		if time.Since(inbox.LastBeat()) < time.Minute {
			t.Error("the heartbeat goes on")
		}

		inbox.Refuse(false)
		want("alerts test --json", 1, `"channel": "channel 1"`)
		wantMessages(t, inbox, 6*time.Minute, "a test", "a test", "a test", "a test", "a test", "have failed since")
		want("events", 0, "has sent a message to channel 1")
		for _, n := range c.Nodes {
			shown.WriteString(n.Log())
		}
		if strings.Contains(shown.String(), alertstest.Secret) {
			t.Errorf("the URL is in an output:\n%s", &shown)
		}
	})
}
