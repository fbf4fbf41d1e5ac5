package signature

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func verifyWith(keys *SigningKeys, signer Signer, now time.Time, secret string) error {
	r := httptest.NewRequest(http.MethodGet, "/bucket/key", nil)
	signer.Sign(r, now)
	c, err := Parse(r, "", now)
	if err != nil {
		return err
	}
	c.Keys = keys
	return c.Verify(secret)
}

func TestARememberedKeyServesOnlyItsSecretDayAndRegion(t *testing.T) {
	t.Parallel()
	var keys SigningKeys
	day := time.Date(2030, 1, 2, 23, 59, 59, 0, time.UTC)
	for _, now := range []time.Time{day, day.Add(time.Second), day} {
		for _, region := range []string{"a", "b", strings.Repeat("r", maxCachedRegion+1)} {
			for _, signed := range []string{"old", "new", "unknown"} {
				for _, secret := range []string{"old", "new"} {
					if err := verifyWith(&keys, Signer{AccessKey: "key", Secret: signed, Region: region}, now, secret); (err == nil) != (signed == secret) {
						t.Errorf("%v in %s, signed with %s, checked with %s: %v", now, region, signed, secret, err)
					}
				}
			}
		}
	}
	if _, known := keys.keyFor("old", newScope(day, "a", serviceS3)); !known || len(keys.keys) != 8 {
		t.Errorf("%d keys are remembered", len(keys.keys))
	}
}

func TestSigningKeysAreBounded(t *testing.T) {
	t.Parallel()
	var keys SigningKeys
	if err := verifyWith(&keys, Signer{AccessKey: "key", Secret: "wrong", Region: ""}, time.Unix(1e9, 0), "secret"); err == nil || len(keys.keys) != 0 {
		t.Errorf("a stranger has left %d keys: %v", len(keys.keys), err)
	}
	for i := range maxSigningKeys + 1 {
		keys.remember("secret", newScope(time.Unix(1e9, 0), fmt.Sprint(i), serviceS3), nil)
	}
	if len(keys.keys) > maxSigningKeys {
		t.Errorf("%d keys are remembered", len(keys.keys))
	}
}
