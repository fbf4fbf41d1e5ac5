package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"weedd/daemon/alerts/channel"
)

const masterWithAlerts = "address = \"127.0.0.1\"\nroles = [\"master\"]\n[master]\n[alerts]\n"

func TestChannelsAreSplitOnlyBetweenURLs(t *testing.T) {
	t.Parallel()
	const mail = "smtp://me:a, b;c@h?from=a@b&to=c@d,e@f"
	want := []channel.Address{mail, "/k", "slack+https://h/x"}
	for _, c := range []struct{ file, env string }{
		{file: `to = ["` + mail + `", "/k", "slack+https://h/x"]`},
		{file: `to = "` + mail + `, /k slack+https://h/x"`},
		{env: "WEEDD_ALERTS_TO=" + mail + ",/k,slack+https://h/x"},
		{env: `WEEDD_ALERTS_TO=["` + mail + `", "/k", "slack+https://h/x"]`},
	} {
		l := onHost("127.0.0.1")
		l.Env = []string{c.env}
		got, err := l.Parse("weedd.toml", []byte(masterWithAlerts+c.file))
		if err != nil || !reflect.DeepEqual(got.Alerts.To, want) {
			t.Errorf("%+v: %#v, %v", c, got.Alerts.To, err)
		}
	}
}

func TestNoOutputHasTheURLOfAChannel(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		`to = ["https://h/s3cr3t", "/k"]`:               `to = ["(a hidden URL)", "/k"]`,
		`heartbeat = "https://h/s3cr3t"`:                `heartbeat = "(a hidden URL)"`,
		`to = https://h/s3cr3t`:                         "needs quotes",
		`heartbeat: https://h/s3cr3t`:                   "= must separate",
		`heartbeat = “https://h/s3cr3t”`:                "quote",
		`heartbeat = ["https://h/s3cr3t"]`:              "is a list",
		`heartbeat = "smtp://h/s3cr3t"`:                 "must begin with https://",
		`too = "h/s3cr3t"`:                              "unknown key",
		`to = ["https://h/1", "h/s3cr3t"]`:              "channel 2: the URL must begin",
		`to = ["https://h/s3cr3t", "https://h/s3cr3t"]`: "channel 2 repeats",
		`to = ["/missing"]`:                             `to = ["/missing"]`,
	} {
		var shown strings.Builder
		got, err := onHost("127.0.0.1").Parse("weedd.toml", []byte(masterWithAlerts+line))
		if err == nil {
			err = got.Write(&shown)
		}
		fmt.Fprintf(&shown, "%v %+v", err, got.Config)
		if !strings.Contains(shown.String(), want) || strings.Contains(shown.String(), "s3cr3t") {
			t.Errorf("%s: want %q and no secret in %s", line, want, &shown)
		}
	}
}
