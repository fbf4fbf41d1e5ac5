package store

import (
	"strings"
	"testing"
)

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
		got, err := unmarked([]byte(c.vif))
		if string(got) != c.want || (err == nil) != (c.want != "") {
			t.Errorf("%s became %s, %v; want %s", strings.TrimSpace(c.vif), got, err, c.want)
		}
	}
}
