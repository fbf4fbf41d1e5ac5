package cli

import (
	"os"
	"strings"
	"testing"

	"weedd/daemon/config"
)

func TestWhatToTypeNextIsPrintedWhenReady(t *testing.T) {
	t.Parallel()
	r := start(t)
	if s := r.hints.String(); s != "" {
		t.Errorf("printed before: %s", s)
	}
	r.options.Ready()
	if s := r.hints.String(); !strings.Contains(s, "curl -F file=@- http://localhost:9333/submit") {
		t.Errorf("printed: %s", s)
	}
	r.stop()
}

func TestWhatToTypeNextWorksFromWhereOneStands(t *testing.T) {
	t.Parallel()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		program, file string
		want          []string
		not           string
	}{
		"from the directory of the program": {"./weedd", oneNode, []string{"page: http://localhost:9333/\n", "  ./weedd status\n", "stays in " + dir + "."}, ""},
		"below a name with a space":         {"my tools/it's", oneNode, []string{`  'my tools/it'\''s' status` + "\n"}, ""},
		"another port":                      {"weedd", strings.Replace(oneNode, "[master]", "[master]\nhttp = 9444", 1), []string{"http://localhost:9444/submit", "weedd status --master localhost:9444\n"}, ""},
		"another address of this host":      {"weedd", strings.Replace(oneNode, "127.0.0.1", "127.0.0.2", 1), []string{"page: http://127.0.0.2:9333/\n", "weedd status --master 127.0.0.2:9333\n"}, "localhost"},
		"one address bound":                 {"weedd", strings.Replace(oneNode, "[master]", "[master]\nhttp = \"127.0.0.3:9333\"", 1), []string{"http://127.0.0.3:9333/submit"}, "localhost"},
		"S3":                                {"weedd", oneNode + "[s3]\n", []string{"console:     http://localhost:9333/ui/files\n", "S3:          http://localhost:9000\n", "  weedd s3 key add app\n", "--endpoint-url http://localhost:9000 s3 mb"}, ""},
		"S3 alone":                          {"weedd", oneNode + "[s3]\n[access]\ns3_only = true\n", []string{"s3 key add app"}, "submit"},
		"no uploads":                        {"weedd", strings.Replace(oneNode, "[master]", "[master]\nfiles = false", 1), []string{"weedd status\n"}, "submit"},
		"a master alone":                    {"weedd", "roles = [\"master\"]\naddress = \"127.0.0.1\"\n[master]\n", []string{"once there is a volume server"}, ""},
		"a volume server that knows masters": {"weedd", "roles = [\"volume\"]\naddress = \"127.0.0.1\"\n[gossip]\njoin = [\"http://localhost:9333\", \"https://a.example:9334\", \"b\"]\n[volume]\ndisks = [{path = \"/x\"}, {path = \"/y\"}]\n",
			[]string{"page: http://localhost:8080/\n", "weedd status --master localhost:9333,https://a.example:9334\n", "stays in /x, /y."}, "submit"},
		"a volume server that knows none": {"weedd", "roles = [\"volume\"]\naddress = \"127.0.0.1\"\n[volume]\n", nil, "weedd status"},
	} {
		cfg, err := config.Loader{}.Parse(name, []byte(tc.file))
		if err != nil {
			t.Fatal(err)
		}
		text := guide{cfg.Config, tc.program}.text()
		for _, want := range tc.want {
			if !strings.Contains(text, want) {
				t.Errorf("%s: %q is missing in:\n%s", name, want, text)
			}
		}
		if tc.not != "" && strings.Contains(text, tc.not) {
			t.Errorf("%s: %q is in:\n%s", name, tc.not, text)
		}
	}
}
