package keyring_test

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/keyring"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

var lineA, lineB = strings.Repeat("a1", 32) + "\n", strings.Repeat("b2", 32) + "\n"

func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
}

func TestAFileThatGoesWrongLeavesTheKeysFromBefore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	var log strings.Builder
	f := keyring.Open(path, slog.New(slog.NewTextHandler(&log, nil)))
	want := func(when string, saved, unsaved int, trouble string) {
		t.Helper()
		r := f.Latest()
		hasAll := slices.Equal(f.Keys().IDs(), slices.Concat(r.Saved, r.Unsaved))
		if len(r.Saved) != saved || len(r.Unsaved) != unsaved || !hasAll || !strings.Contains(r.Trouble, trouble) || (r.Trouble == "") != (trouble == "") {
			t.Errorf("%.200q: %+v", when, r)
		}
	}
	want("without a file", 0, 0, "no such file")
	for _, step := range []struct {
		text           string
		mode           os.FileMode
		saved, unsaved int
		trouble        string
	}{
		{lineA, 0o644, 0, 0, "mode 0644"},
		{lineA, 0o640, 1, 0, ""},
		{lineA + lineB[:40], 0o600, 0, 1, "line 2 is not a key"},
		{"", 0o600, 0, 1, "has no key"},
		{lineA + lineB, 0o660, 0, 1, "mode 0660"},
		{strings.Repeat(lineA, 2000), 0o600, 0, 1, "is no file of keys"},
		{lineB, 0o600, 1, 1, ""},
		{"\ufeff" + lineA + "# 2031\r\n" + lineB, 0o600, 2, 0, ""},
	} {
		write(t, path, step.text, step.mode)
		f.Read()
		want(step.text, step.saved, step.unsaved, step.trouble)
	}
	f.SetPath(path + "2")
	want("another path", 0, 2, "no such file")
	write(t, path+"2", lineB, 0o600)
	f.Read()
	want("another file", 1, 0, "")
	if strings.Contains(log.String(), lineA[:20]) || strings.Contains(log.String(), lineB[:20]) {
		t.Errorf("the log has a key:\n%s", &log)
	}
}

// lab is a store of metadata, and a master whose keys a test can change.
type lab struct {
	*testing.T
	rows   *metatest.Store
	sealed metadata.Store
	keys   *seal.Keys
}

func newLab(t *testing.T) *lab {
	l := &lab{T: t, rows: metatest.New()}
	l.sealed = keyring.SealSecrets(l.rows, func() *seal.Keys { return l.keys })
	t.Cleanup(func() { l.must(metadata.Verify(l.rows.Snapshot())) })
	return l
}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *lab) do(store metadata.Store, c metadata.Command) error {
	c.Caller.Admin = true
	_, err := store.Do(l.Context(), c)
	return err
}

// use gives the master the keys of a file, and makes the last one active.
func (l *lab) use(file string) seal.KeyID {
	l.Helper()
	var err error
	l.keys, err = seal.ParseKeys([]byte(file))
	l.must(err)
	ids := l.keys.IDs()
	l.must(l.do(l.rows, metadata.Command{UseKey: &metadata.UseKey{ID: ids[len(ids)-1]}}))
	return ids[len(ids)-1]
}

func (l *lab) key(store metadata.Store, accessKey string) metadata.Key {
	l.Helper()
	answer, err := store.Ask(l.Context(), metadata.Query{Secret: &accessKey})
	l.must(err)
	return *answer.Key
}

func (l *lab) reseal(want int, wantUnopened ...string) {
	l.Helper()
	if sealed, unopened, err := keyring.ResealSecrets(l.Context(), l.sealed); sealed != want || !slices.Equal(unopened, wantUnopened) || err != nil {
		l.Fatalf("%d secrets were sealed, and %q not opened: %v", sealed, unopened, err)
	}
}

func TestResealingAndRepeatingASecretKeepItsSerial(t *testing.T) {
	l := newLab(t)
	app, caller := l.rows.AddKey("app")
	l.reseal(0)
	for _, file := range []string{lineA, lineA + lineB} {
		active := l.use(file)
		l.must(l.do(l.sealed, metadata.Command{PutKey: &metadata.PutKey{Key: app, Replace: true}}))
		l.reseal(1)
		l.reseal(0)
		stored, opened := l.key(l.rows, app.AccessKey), l.key(l.sealed, app.AccessKey)
		if stored.Secret != "" || stored.Sealed.Key() != active || opened.Secret != app.Secret || opened.Serial != caller.Serial {
			t.Fatalf("stored as %+v, and opened as %+v", stored, opened)
		}
	}
	stale := l.key(l.sealed, app.AccessKey)
	app.Secret = "another secret"
	l.must(l.do(l.sealed, metadata.Command{PutKey: &metadata.PutKey{Key: app, Replace: true}}))
	if err := l.do(l.sealed, metadata.Command{ResealSecret: &stale}); s3error.CodeOf(err) != s3error.InvalidAccessKeyID {
		t.Errorf("resealing a secret that was revoked meanwhile: %v", err)
	}
	if now := l.key(l.sealed, app.AccessKey); now.Secret != app.Secret || now.Serial == caller.Serial {
		t.Errorf("after a new secret: %+v", now)
	}
	l.must(l.do(l.sealed, metadata.Command{DeleteKey: &app.Name}))
}

func TestResealingGoesOnPastALostKey(t *testing.T) {
	l := newLab(t)
	l.rows.AddKey("plain")
	l.use(lineA)
	l.must(l.do(l.sealed, metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "lost", AccessKey: "AKlost", Secret: "secret"}}}))
	l.use(lineB)
	l.reseal(1, "lost")
}

func TestTheMetadataTakesOnlySecretsThatTheActiveKeyOpens(t *testing.T) {
	l := newLab(t)
	l.use(lineA)
	app := metadata.Key{Name: "app", AccessKey: "AKapp", Secret: "secret"}
	l.must(l.do(l.sealed, metadata.Command{PutKey: &metadata.PutKey{Key: app}}))
	older := l.key(l.rows, app.AccessKey)
	l.use(lineA + lineB)
	for what, c := range map[string]metadata.Command{
		"a plain secret":                    {PutKey: &metadata.PutKey{Key: app, Replace: true}},
		"a plain declaration":               {DeclareKey: &app},
		"a secret with the older key":       {PutKey: &metadata.PutKey{Key: older, Replace: true}},
		"resealing with the older key":      {ResealSecret: &older},
		"another access key for the secret": {PutKey: &metadata.PutKey{Key: metadata.Key{Name: app.Name, AccessKey: "AKother"}, Replace: true}},
	} {
		if l.do(l.rows, c) == nil {
			t.Errorf("%s is accepted", what)
		}
	}
	app.Secret = "two\nlines"
	if err := l.do(l.sealed, metadata.Command{PutKey: &metadata.PutKey{Key: app, Replace: true}}); s3error.CodeOf(err) != s3error.InvalidArgument {
		t.Errorf("a malformed secret: %v", err)
	}
	list, err := l.sealed.Ask(t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, ListKeys: new(struct{})})
	if err != nil || list.Keys[0].Sealed != "" {
		t.Errorf("the listing: %+v, %v", list.Keys, err)
	}
}

func TestTheSecretsOfTargetsAreSealedAndOneThatIsLostStopsNoOther(t *testing.T) {
	l := newLab(t)
	put := func(store metadata.Store, name, secret string) error {
		target := metadata.Target{Name: name, Kind: metadata.Webhook, URL: "https://example.org", Secret: secret}
		return l.do(store, metadata.Command{PutTarget: &metadata.PutTarget{Target: target, Replace: true}})
	}
	get := func(store metadata.Store, name string) (*metadata.Target, error) {
		answer, err := store.Ask(t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, TargetSecret: &metadata.TargetRef{Name: name}})
		return answer.Target, err
	}
	l.must(errors.Join(put(l.sealed, "plain", "hush"), put(l.sealed, "open", "")))
	l.use(lineA)
	if put(l.rows, "lost", "hush") == nil || put(l.sealed, "lost", "two\nlines") == nil {
		t.Error("a plain or malformed secret is accepted")
	}
	l.must(put(l.sealed, "lost", "hush"))
	active := l.use(lineB)
	before, _ := get(l.sealed, "plain")
	l.reseal(1, "target lost")
	stored, _ := get(l.rows, "plain")
	if opened, err := get(l.sealed, "plain"); err != nil || opened.Secret != "hush" || stored.Secret != "" || stored.Sealed.Key() != active || stored.Revision != before.Revision {
		t.Errorf("stored as %q and %q, opened as %q: %v", stored.Secret, stored.Sealed, opened.Secret, err)
	}
	if lost, err := get(l.sealed, "lost"); err == nil || lost.URL == "" {
		t.Errorf("a lost secret gives %v", err)
	}
	l.must(errors.Join(put(l.sealed, "lost", ""), put(l.sealed, "lost", "new"), put(l.sealed, "plain", "new")))
	l.reseal(0)
	if err := l.do(l.sealed, metadata.Command{ResealTarget: before}); s3error.CodeOf(err) != s3error.NoSuchEntity {
		t.Errorf("resealing a secret that was replaced meanwhile: %v", err)
	}
}
