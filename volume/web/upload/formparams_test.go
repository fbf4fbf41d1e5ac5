package upload_test

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/web/upload"
)

func field(name, value string) string {
	return "Content-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + value
}

func TestParametersInAForm(t *testing.T) {
	t.Parallel()
	const file = "Content-Disposition: form-data; name=\"f\"; filename=\"a\"\r\n\r\n{}"
	o := upload.Options{Limit: 2000, Params: []string{"create"}}
	all := []string{field("ttl", "1d"), field("ts", "5"), field("cm", "true"), field("create", "true")}
	for _, c := range []struct {
		why, query string
		parts      []string
	}{
		{"before the file", "", []string{all[0], field("other", "x"), all[1], all[2], all[3], file, field("other", "y")}},
		{"some in the query", "ts=5&create=true", []string{all[0], all[2], file}},
		{"repeated, or empty", "ts=5&cm=true&create=true", []string{field("ts", ""), all[0], all[1], file, all[0], all[1], field("cm", "")}},
		{"around a file without a name", "", []string{all[0], all[1], field("f", "{}"), all[2], all[3]}},
	} {
		up, err := upload.Parse(form("/?"+c.query, c.parts...), o)
		if err != nil {
			t.Errorf("%s: %v", c.why, err)
			continue
		}
		if n := up.Needle; string(n.Data) != "{}" || n.TTL.String() != "1d" || n.Modified != 5 || !n.Has(needle.FlagTTL) || !n.Has(needle.FlagManifest) ||
			up.Params.Get("create") != "true" {
			t.Errorf("%s: %+v", c.why, up)
		}
	}
	for _, c := range []struct {
		query string
		parts []string
		want  string
	}{
		{"", []string{file, all[0]}, `"ttl" comes after the file`},
		{"", []string{all[0], file, field("other", "x"), all[3]}, `"create" comes after the file`},
		{"ttl=2d", []string{all[0], file}, `"ttl" is given twice`},
		{"", []string{all[0], file, field("ttl", "2d")}, `"ttl" is given twice`},
		{"", []string{field("ts", strings.Repeat("1", 1025)), file}, `"ts" exceeds`},
		{"", []string{field("ttl", "soon"), file}, "ttl"},
		{"", all, "no file in the form"},
	} {
		if _, err := upload.Parse(form("/?"+c.query, c.parts...), o); !errors.Is(err, volume.ErrBadRequest) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %s", err, c.want)
		}
	}
}

func TestAPostThatMentionsNoBodyIsNoEmptyFile(t *testing.T) {
	t.Parallel()
	if _, err := upload.Parse(httptest.NewRequest("POST", "/", nil), upload.Options{Limit: 10}); !errors.Is(err, volume.ErrBadRequest) {
		t.Error(err)
	}
}
