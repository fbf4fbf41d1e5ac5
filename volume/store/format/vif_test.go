package format

import (
	"strings"
	"testing"
)

func TestOneFieldOfAVolumeInfoChanges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ vif, want string }{
		{`{"replication":"","version":3}`, `{"replication":"001","version":3}`},
		{"{\n  \"version\": 3,\n  \"replication\" : \"000\" \n}", "{\n  \"version\": 3,\n  \"replication\" : \"001\" \n}"},
		{`{"version":3}`, "{\n  \"replication\": \"001\",\"version\":3}"},
		{`{ }`, "{\n  \"replication\": \"001\" }"},
	} {
		if got := string(SetVifField([]byte(c.vif), "replication", `"001"`)); got != c.want {
			t.Errorf("%s became %s, want %s", c.vif, got, c.want)
		}
	}
}

func TestOnlyTheMarkGoesFromAVolumeInfo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ vif, want string }{
		{`{"readOnly":true}`, `{"readOnly":false}`},
		{"{\n  \"files\": [],\n  \"readOnly\" :  true ,\n  \"readOnlyCanDelete\": true\n}\n", "{\n  \"files\": [],\n  \"readOnly\" :  false ,\n  \"readOnlyCanDelete\": true\n}\n"},
		{`{"replication":"readOnly\":true","read_only":true,"datFileSize":"9007199254740993"}`, `{"replication":"readOnly\":true","read_only":false,"datFileSize":"9007199254740993"}`},
		{`{"ecShardConfig":{"readOnly":true},"readOnly":false}`, ""},
		{`{"readOnly":tr`, ""},
		{`[]`, ""},
		{``, ""},
	} {
		got, err := WithoutReadOnlyMark([]byte(c.vif))
		if string(got) != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s became %s, %v; want %s", strings.TrimSpace(c.vif), got, err, c.want)
		}
	}
}
