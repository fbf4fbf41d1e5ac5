package config

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestS3IsOnWhereItsSectionIs(t *testing.T) {
	t.Parallel()
	const master, volumeOnly = "roles = [\"master\"]\n[master]\n", "roles = [\"volume\"]\n[volume]\n"
	for name, c := range map[string]struct{ file, env, addr, complaint string }{
		"no section":              {file: master},
		"an empty section":        {file: master + "[s3]\n", addr: "127.0.0.1:9000"},
		"a port":                  {file: master + "[s3]\nhttp = 9100\n", addr: "127.0.0.1:9100"},
		"a variable":              {file: master, env: "WEEDD_S3_DOMAINS=s3.example.org", addr: "127.0.0.1:9000"},
		"a variable turns it off": {file: master + "[s3]\n", env: "WEEDD_S3_HTTP=0"},
		"off without the role":    {file: volumeOnly, env: "WEEDD_S3_HTTP=0"},
		"on without the role":     {file: volumeOnly + "[s3]\n", complaint: `weedd.toml:3: s3: only masters serve S3; add "master" to roles (line 1)`},
		"the port of another":     {file: master + "http = 9000\n[s3]\n", complaint: "master.http: port 9000 is also used by s3.http (default)"},
		"a wildcard":              {file: master + "[s3]\ndomains = [\"*.example.org\"]\n", complaint: `"*.example.org" is not a domain`},
		"a leading dot":           {file: master + "[s3]\ndomains = [\".example.org\"]\n", complaint: "is not a domain"},
		"an address":              {file: master + "[s3]\ndomains = [\"10.0.0.1\"]\n", complaint: "is not a domain"},
		"issuers":                 {file: master + "[[s3.issuers]]\nurl = \"https://a.example\"\nclient_id = \"weedd\"\n[[s3.issuers]]\nurl = \"http://127.0.0.1:81\"\n", addr: "127.0.0.1:9000"},
		"issuers by their URLs":   {file: master, env: "WEEDD_S3_ISSUERS=https://a.example, https://b.example", addr: "127.0.0.1:9000"},
		"an issuer without TLS":   {file: master + "[s3]\n[[s3.issuers]]\nurl = \"http://a.example\"\n", complaint: `weedd.toml:4: s3.issuers[0]: url: "http://a.example" lacks TLS`},
		"keys without TLS":        {file: master + "[s3]\nissuers = [{ url = \"https://a\", keys_url = \"http://a\" }]\n", complaint: "keys_url: \"http://a\" lacks TLS"},
		"an issuer twice":         {file: master + "[s3]\nissuers = [\"https://a\", \"https://a\"]\n", complaint: "another issuer has the url"},
		"a key of no issuer":      {file: master, env: `WEEDD_S3_ISSUERS=[{ url = "https://a", clientid = "b" }]`, complaint: "unknown key clientid; did you mean client_id?"},
		"a missing authority":     {file: master + "[s3.issuers]\nurl = \"https://a\"\nca = \"/missing\"\n", complaint: "s3.issuers[0]: /missing: "},
		"links without a scheme":  {file: master + "[s3]\npublic_url = \"s3.example.org:80\"\n", complaint: "is not an address of S3"},
		"sites at an address":     {file: master + "[s3]\nwebsite_url = \"http://10.0.0.1\"\n", complaint: "is not the address of a domain"},
		"sites on the port of S3": {file: master + "[s3]\nwebsite = 9000\n", complaint: "is also used by"},
		"links with a path":       {file: master + "[s3]\npublic_url = \"https://example.org/s3\"\n", complaint: "is not an address of S3"},
	} {
		l := onHost("127.0.0.1")
		l.Env = []string{"WEEDD_ADDRESS=127.0.0.1", c.env}
		got, err := l.Parse("weedd.toml", []byte(c.file))
		if c.complaint != "" {
			if err == nil || !strings.Contains(err.Error(), c.complaint) {
				t.Errorf("%s: %v, want %s", name, err, c.complaint)
			}
			continue
		}
		if err != nil || got.S3Addr() != c.addr {
			t.Errorf("%s: %q, %v, want %q", name, got.S3Addr(), err, c.addr)
			continue
		}
		var shown strings.Builder
		if err := got.Write(&shown); err != nil {
			t.Fatal(err)
		}
		again, err := onHost("127.0.0.1").Parse("shown.toml", []byte(shown.String()))
		if err != nil || !reflect.DeepEqual(again.S3, got.S3) {
			t.Errorf("%s: what is shown loads as %+v, %v, want %+v", name, again.S3, err, got.S3)
		}
	}
}

func TestWhatAConfigurationSaysOfTheTrash(t *testing.T) {
	for keys, want := range map[string]struct {
		keep  time.Duration
		isSet bool
	}{
		``:                                       {0, false},
		`trash_for = "7d"`:                       {DefaultTrashFor, true},
		`trash_for = "0"`:                        {0, true},
		`trash_for = 0`:                          {0, true},
		`garbage_after = "6h"`:                   {0, true},
		"garbage_after = '1h'\ntrash_for = '1d'": {24 * time.Hour, true},
	} {
		text := "roles = ['master']\naddress = '127.0.0.1'\n[master]\n[s3]\n" + keys
		loaded, err := onHost("127.0.0.1").Parse("weedd.toml", []byte(text))
		if keep, isSet := loaded.S3.Trash(); err != nil || keep != want.keep || isSet != want.isSet {
			t.Errorf("%s: %v, %v, %v", text, keep, isSet, err)
		}
	}
}
