package declaration

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
)

func TestASecretReturnsOnlyIfADeclarationHasReplacedIt(t *testing.T) {
	t.Parallel()
	put := func(secret string, disabled bool) metadata.Command {
		return metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: KeyName, Secret: secret, Disabled: disabled}, Replace: true}}
	}
	byAdmin := map[string]metadata.Command{
		"change": put("admins", false), "set-a": put("a", false), "disable": put("", true), "enable": put("", false),
		"remove":     {DeleteKey: new(KeyName)},
		"deactivate": {SetAccessKey: &metadata.SetAccessKey{Key: KeyName, ID: "root", Inactive: true}},
	}
	// Any other step is a start that declares this secret. "other" also has another access key, and "grow" adds masters.
	for steps, want := range map[string]string{
		"a b a":                "a",
		"a b a a":              "a",
		"a b a b a b":          "b",
		"a b c a":              "a",
		"a other a":            "a",
		"a other a other":      "other",
		"a b change c a":       "a",
		"grow a b a":           "b",
		"a b grow a":           "b",
		"a change a":           "admins",
		"a change b a":         "b",
		"a b change a":         "admins",
		"a b change b":         "admins",
		"a b a change c a":     "c",
		"a b set-a b":          "a",
		"a remove b a":         "b",
		"a b remove a":         "",
		"a disable b enable a": "b",
		"a b disable a":        "",
		"a deactivate b a":     "b",
		"a b deactivate a":     "",
	} {
		store, isAlone := metatest.New(), true
		for step := range strings.FieldsSeq(steps) {
			var err error
			switch c, isByAdmin := byAdmin[step]; {
			case step == "grow":
				isAlone = false
			case isByAdmin:
				c.Caller = admin
				_, err = store.Do(t.Context(), c)
			default:
				key, _ := NewKey("root", step)
				if step == "other" {
					key.AccessKey = "other"
				}
				err = NewApplier(Options{
					Key: key, Metadata: store, IsOnlyHost: func() bool { return isAlone },
					Note: func(context.Context, metadata.Report) {}, Log: slog.New(slog.DiscardHandler),
				}).apply(t.Context())
			}
			if err != nil {
				t.Fatalf("%s: %s: %v", steps, step, err)
			}
		}
		working := ""
		for _, id := range []string{"root", "other"} {
			answer, err := store.Ask(t.Context(), metadata.Query{Secret: &id})
			if err == nil && !answer.Key.Disabled && !answer.Key.Inactive {
				working += answer.Key.Secret
			}
		}
		if working != want {
			t.Errorf("after %s, %q works, want %q", steps, working, want)
		}
	}
}
