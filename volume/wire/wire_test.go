package wire_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"weedd/volume"
	"weedd/volume/wire"
)

func TestErrorTable(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err    error
		status int
		text   string
		retry  string
	}{
		{fmt.Errorf("%w: x", volume.ErrBadRequest), 400, "bad request: x", ""},
		{volume.ErrBadSpec, 406, "bad volume specification", ""},
		{volume.ErrNoSpace, 507, "no space left", ""},
		{volume.ErrExists, 409, "already exists", ""},
		{volume.ErrTooLarge, 413, "too large", ""},
		{volume.ErrBusy, 429, "too much at a time", "1"},
		{volume.ErrCookie, 500, "cookie does not match", ""},
		{&volume.ElsewhereError{Volume: 3}, 404, "volume 3 is held by 0 other nodes", ""},
		{&volume.NotPrimaryError{Volume: 3}, 503, `the primary of volume 3 is node ""`, "1"},
		{fmt.Errorf("ask: %w", context.DeadlineExceeded), 503, "ask: context deadline exceeded", "1"},
		{errors.New("10.0.0.1:9332: refused"), 500, "internal error", ""},
	} {
		var log strings.Builder
		w := httptest.NewRecorder()
		status := wire.Error(w, httptest.NewRequest("GET", "/x", nil), slog.New(slog.NewTextHandler(&log, nil)), c.err)
		want := fmt.Sprintf(`{"error":%q}`, c.text)
		if status != c.status || w.Code != c.status || w.Body.String() != want || w.Header().Get("Retry-After") != c.retry {
			t.Errorf("%v: %d %s, Retry-After %q", c.err, w.Code, w.Body, w.Header().Get("Retry-After"))
		}
		if kept := c.text == "internal error"; kept != strings.Contains(log.String(), "10.0.0.1") {
			t.Errorf("%v: logged %q", c.err, log.String())
		}
	}
}

// Every error that crosses borders must have a status of its own choosing.
func TestErrorTableIsComplete(t *testing.T) {
	t.Parallel()
	for _, code := range []string{"not_leader", "not_primary", "stale", "unknown", "not_found", "cookie", "no_volume", "read_only", "corrupt",
		"exists", "too_large", "busy", "no_space", "unsatisfiable", "digest", "unauthorized", "bad_spec", "bad_request", "closed", "unavailable"} {
		if _, known := wire.Status(volume.FromCode(code, "x")); !known {
			t.Errorf("no status for %s", code)
		}
	}
}

func TestJSON(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ method, target, want string }{
		{"GET", "/", `{"error":"\u003ca\u003e"}`},
		{"GET", "/?pretty=1", "{\n  \"error\": \"\\u003ca\\u003e\"\n}"},
		{"HEAD", "/", ""},
	} {
		w := httptest.NewRecorder()
		wire.JSON(w, httptest.NewRequest(c.method, c.target, nil), 200, wire.ErrorBody{Error: "<a>"})
		if w.Body.String() != c.want || w.Header().Get("Content-Type") != "application/json" || w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s %s: %q %v", c.method, c.target, w.Body, w.Header())
		}
	}
}

func TestAppendTime(t *testing.T) {
	t.Parallel()
	zone := time.FixedZone("elsewhere", 5*3600)
	for n := int64(-62135596800); n < 1<<40; n += 234_567_891 { // from year 1 to the last that a record holds // from year 1 to the last that a record holds
		at := time.Unix(n, 0)
		want := at.UTC().Format(http.TimeFormat)
		if got := string(wire.AppendTime([]byte("x"), at.In(zone))); got != "x"+want {
			t.Fatalf("%d: %q, want %q", n, got[1:], want)
		}
	}
}

func TestTypeOf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ said, name, want string }{
		{"image/jpeg", "a.png", "image/jpeg"}, {"Text/HTML; charset=utf-8", "", "Text/HTML; charset=utf-8"},
		{"application/vnd.a-b_c+xml", "", "application/vnd.a-b_c+xml"}, {"application/x-www-form-urlencoded", "", "application/x-www-form-urlencoded"},
		{"", "", ""}, {"png", "", ""}, {".png", "", ""}, {"/", "", ""}, {"image/", "", ""}, {"image/*", "", ""}, {"*/*", "", ""},
		{"image/png,image/jpeg", "", ""}, {"a/b/c", "", ""}, {"multipart/form-data; boundary=b", "", ""}, {"binary/octet-stream", "", ""}, {"unknown/unknown", "", ""},
		{"image/*", "a.PNG", "image/png"}, {"", "a.b/c", ""}, {"", "a.exe", ""},
		{"application/octet-stream", "a.png", "image/png"}, {"application/octet-stream", "a.exe", wire.OctetStream},
		{"Application/Octet-Stream; charset=binary", "a", wire.OctetStream}, {"application/octet-stream", "", wire.OctetStream},
	} {
		if got := wire.TypeOf(c.said, c.name); got != c.want {
			t.Errorf("%q, %q: %q, want %q", c.said, c.name, got, c.want)
		}
	}
}

// What a browser would run is never guessed.
func TestGuessType(t *testing.T) {
	t.Parallel()
	const text = "text/plain; charset=utf-8"
	for data, want := range map[string]string{
		"\x89PNG\r\n\x1a\n": "image/png", "\xff\xd8\xff": "image/jpeg", "%PDF-1.7": "application/pdf", "ID3": "audio/mpeg",
		"\x1aE\xdf\xa3": "video/webm", "PK\x03\x04": "application/zip", "hello": text, "": text, "MZ\x90\x00\x03": wire.OctetStream,
		"<!DOCTYPE html><script>": text, " <HTML>": text, "<script>alert(1)</script>": text, "<!-- --><b>": text, "<a href=x>": text,
		`<?xml version="1.0"?><svg onload="alert(1)"/>`: text, `<svg onload="alert(1)"/>`: text, "\xef\xbb\xbf<html>": text,
	} {
		if got := wire.GuessType([]byte(data)); got != want {
			t.Errorf("%q: %q, want %q", data, got, want)
		}
	}
}
