package signature

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestAnAccessKeyMayHaveTheSeparatorsOfItsHeader(t *testing.T) {
	const accessKey = "team/a:b/c"
	now := time.Now()
	version2, version4 := httptest.NewRequest("GET", "/", nil), httptest.NewRequest("GET", "/", nil)
	version2.Header.Set("Date", now.UTC().Format(http.TimeFormat))
	version2.Header.Set("Authorization", "AWS "+accessKey+":c2lnbmF0dXJl")
	Signer{AccessKey: accessKey, Secret: "secret"}.Sign(version4, now)
	for _, r := range []*http.Request{version2, version4} {
		if claim, err := Parse(r, "", now); err != nil || claim.AccessKey != accessKey {
			t.Errorf("%s: %+v, %v", r.Header.Get("Authorization"), claim, err)
		}
	}
}
