package s3admin

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"weedd/cluster/names"
	"weedd/cluster/names/namestest"
	"weedd/cluster/names/rights"
	"weedd/cluster/s3/audit"
	"weedd/cluster/s3/s3request"
	"weedd/volume"
	"weedd/volume/base/vfs/faultfs"
)

// linesOf returns the lines that act adds to the audit log through a store.
func linesOf(t *testing.T, store names.Store, act func(Audited)) (lines []audit.Line) {
	t.Helper()
	fs := faultfs.New(1)
	log := audit.Open(audit.Options{FS: fs, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	log.SetPath("/audit")
	act(Audited{store, log, func(context.Context, string) {}})
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	for text := range strings.Lines(string(fs.Files()["/audit"])) {
		var line audit.Line
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, line)
	}
	return lines
}

func TestEveryCommandOfAnAdminIsAudited(t *testing.T) {
	// No client can see what these change. Add no other kind of command here.
	unaudited := []string{"Hold", "CreateUpload", "PutPart", "Delivered", "NoteUses"}
	renamed := map[string]string{"RestoreObject": "RestoreBackup", "UseKey": "UseEncryptionKey"}
	for field := range reflect.TypeFor[names.Command]().Fields() {
		if field.Type.Kind() != reflect.Pointer {
			continue
		}
		c := names.Command{Caller: names.Caller{Admin: true}}
		reflect.ValueOf(&c).Elem().FieldByIndex(field.Index).Set(reflect.New(field.Type.Elem()))
		lines := linesOf(t, namestest.New(), func(s Audited) { _, _ = s.Do(t.Context(), c) }) // a refusal is logged too
		operation := cmp.Or(renamed[field.Name], field.Name)
		switch {
		case slices.Contains(unaudited, field.Name):
			if len(lines) > 0 {
				t.Errorf("%s fills the audit log: %+v", field.Name, lines)
			}
		case len(lines) != 1 || lines[0].Operation != operation || lines[0].Actor != audit.Admin:
			t.Errorf("%s must get one line as an admin's %s, and got %+v", field.Name, operation, lines)
		}
	}
}

// leaderless is a store that cannot tell whether it has carried out a command.
type leaderless struct{ names.Store }

func (leaderless) Do(context.Context, names.Command) (names.Result, error) {
	return names.Result{}, volume.ErrOutcomeUnknown
}

func TestAStepOfARewindThatMayHaveTakenEffectIsAudited(t *testing.T) {
	c := names.Command{Bucket: names.BucketRef{Name: "photos"}, PutObject: &names.PutObject{Key: "cat.jpg"}, UndoableTo: time.Now()}
	lines := linesOf(t, leaderless{}, func(s Audited) { _, _ = s.Do(t.Context(), c) })
	if len(lines) != 1 || lines[0].Bucket != "photos" || lines[0].Object != "cat.jpg" || lines[0].Status != 500 {
		t.Errorf("logged %+v", lines)
	}
}

func TestEachEventOfAnAdminKeyNamesIt(t *testing.T) {
	store, carol := namestest.New(), addition("carol")
	carol.Admin = new(true)
	var events []string
	s := admin{Audited{Store: store, Note: func(_ context.Context, event string) { events = append(events, event) }}}
	if _, err := s.changeKey(t.Context(), carol); err != nil || len(events) != 1 || strings.Contains(events[0], "with admin key") {
		t.Fatalf("with the token: %q, %v", events, err)
	}
	signer, _ := store.Ask(t.Context(), names.Query{Secret: &carol.AccessKey})
	caller := names.Caller{AccessKey: carol.AccessKey, Serial: signer.Key.Serial, Manages: true}
	ctx := s3request.WithSigner(t.Context(), &s3request.Request{Caller: caller, CallerName: "carol"})
	photos := names.BucketRef{Name: "photos"}
	if _, err := store.Do(ctx, names.Command{Caller: names.Caller{Admin: true}, Bucket: photos, CreateBucket: &names.CreateBucket{}}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []names.Command{
		{PutKey: &names.PutKey{Key: names.Key{Name: "app", AccessKey: "ONE", Secret: "secret"}}},
		{AddAccessKey: &names.AddAccessKey{Key: "app", AccessKey: names.AccessKey{ID: "TWO", Secret: "secret"}}},
		{SetAccessKey: &names.SetAccessKey{Key: "app", ID: "TWO", Inactive: true}},
		{DeleteAccessKey: &names.DeleteAccessKey{Key: "app", ID: "TWO"}},
		{PutKeyPolicy: &names.PutKeyPolicy{Key: "app", Policy: names.KeyPolicy{Name: "p", Text: `{"Statement": {"Effect": "Deny", "Action": "*", "Resource": "*"}}`}}},
		{DeleteKeyPolicy: &names.DeleteKeyPolicy{Key: "app", Policy: "p"}},
		{Bucket: photos, Grant: &names.Grant{Key: "app", Right: rights.Read}},
		{Bucket: photos, UpdateBucket: &names.UpdateBucket{Quota: &names.Quota{Bytes: 1}}},
		{DeleteKey: new("app")},
	} {
		events = nil
		if err := s.do(ctx, c); err != nil || len(events) != 1 || !strings.Contains(events[0], `with admin key "carol"`) {
			t.Errorf("%q, %v", events, err)
		}
	}
}
