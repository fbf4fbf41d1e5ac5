package s3request

import (
	"net/http"
	"testing"

	"weedd/daemon/s3/api/s3error"
)

func lockWith(retention string) string {
	return "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>" + retention +
		"</DefaultRetention></Rule></ObjectLockConfiguration>"
}

func retentionWith(mode, date string) string {
	return "<Retention><Mode>" + mode + "</Mode><RetainUntilDate>" + date + "</RetainUntilDate></Retention>"
}

func wantCodes[T any](t *testing.T, parse func([]byte) (T, error), codes map[string]s3error.Code) {
	t.Helper()
	for document, want := range codes {
		if _, err := parse([]byte(document)); s3error.CodeOf(err) != want || (err == nil) != (want == "") {
			t.Errorf("%s: %v, want the code %q", document, err, want)
		}
	}
}

func TestNoPartOfALockIsIgnored(t *testing.T) {
	const mode = "<Mode>COMPLIANCE</Mode>"
	wantCodes(t, ParseLockConfiguration, map[string]s3error.Code{
		lockWith(mode + "<Days>36500</Days>"):             "",
		lockWith(mode + "<Years>100</Years>"):             "",
		lockWith(mode + "<Days>36501</Days>"):             s3error.InvalidRetentionPeriod,
		lockWith(mode + "<Years>101</Years>"):             s3error.InvalidRetentionPeriod,
		lockWith(mode + "<Days>0</Days>"):                 s3error.InvalidRetentionPeriod,
		lockWith(mode + "<Years>-1</Years>"):              s3error.InvalidRetentionPeriod,
		lockWith(mode + "<Days>1</Days><Years>1</Years>"): s3error.MalformedXML,
		lockWith(mode + "<Days>9</Days><Days>1</Days>"):   s3error.MalformedXML,
		lockWith(mode + "<Days>1</Days><Hours>1</Hours>"): s3error.NotImplemented,
		lockWith(mode):               s3error.MalformedXML,
		lockWith("<Days>1</Days>"):   s3error.MalformedXML,
		"<ObjectLockConfiguration/>": s3error.MalformedXML,
		"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule/></ObjectLockConfiguration>":  s3error.MalformedXML,
		"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rules/></ObjectLockConfiguration>": s3error.NotImplemented,
	})
	wantCodes(t, ParseRetention, map[string]s3error.Code{
		retentionWith("GOVERNANCE", "9999-12-31T23:59:59.999999Z"): "",
		retentionWith("GOVERNANCE", "9999-12-31T23:59:59-01:00"):   s3error.MalformedXML,
		retentionWith("GOVERNANCE", "2030-01-01"):                  s3error.MalformedXML,
		retentionWith("GOVERNANCE", ""):                            s3error.MalformedXML,
		retentionWith("", "2030-01-01T00:00:00Z"):                  s3error.MalformedXML,
		"<Retention><mode>GOVERNANCE</mode></Retention>":           s3error.NotImplemented,
		"": s3error.MalformedXML,
	})
	wantCodes(t, ParseLegalHold, map[string]s3error.Code{
		"<LegalHold><Status>OFF</Status></LegalHold>": "",
		"<LegalHold><Status>on</Status></LegalHold>":  s3error.MalformedXML,
		"<LegalHold/>": s3error.MalformedXML,
		"<LegalHold><Status>ON</Status><Until/></LegalHold>": s3error.NotImplemented,
	})
}

// Each refusal has a code, and what is accepted reads the same after it was sent back.
func FuzzLocks(f *testing.F) {
	for _, seed := range []string{
		lockWith("<Mode>GOVERNANCE</Mode><Days>1</Days>"), retentionWith("COMPLIANCE", "2030-01-01T00:00:00.1234+01:00"), "2030-01-01T00:00:00Z",
		"<LegalHold><Status>ON</Status></LegalHold>", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		accepted := func(err error) bool {
			if err != nil && s3error.CodeOf(err) == "" {
				t.Errorf("%v has no code", err)
			}
			return err == nil
		}
		if lock, err := ParseLockConfiguration(text); accepted(err) {
			if again, err := ParseLockConfiguration(LockConfigurationDocument(lock).Bytes()); err != nil || again != lock {
				t.Errorf("%+v returns as %+v, %v", lock, again, err)
			}
		}
		if r, err := ParseRetention(text); accepted(err) && r.Mode != "" {
			if again, err := ParseRetention(RetentionDocument(r).Bytes()); err != nil || again.Mode != r.Mode || !again.Until.Equal(r.Until) {
				t.Errorf("%+v returns as %+v, %v", r, again, err)
			}
		}
		if lock, err := ParseLock(http.Header{modeHeader: {"COMPLIANCE"}, untilHeader: {string(text)}}); accepted(err) {
			header := http.Header{}
			SetLock(header, lock)
			if again, err := ParseLock(header); err != nil || !again.Retention.Until.Equal(lock.Retention.Until) {
				t.Errorf("%+v returns as %+v, %v", lock, again, err)
			}
		}
		_, holdErr := ParseLegalHold(text)
		_, versioningErr := ParseVersioning(text)
		accepted(holdErr)
		accepted(versioningErr)
	})
}
