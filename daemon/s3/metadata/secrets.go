package metadata

import (
	"fmt"
	"log/slog"
)

// Format prints k without its secret, whatever the verb is.
func (k Key) Format(f fmt.State, verb rune) {
	type plain Key
	if k.Secret != "" {
		k.Secret = "(hidden)"
	}
	fmt.Fprintf(f, fmt.FormatString(f, verb), plain(k))
}

// Format prints c without its secret. Without it, fmt would skip Key.Format when it complains of
// a verb that does not fit a pointer to c.
func (c PutKey) Format(f fmt.State, verb rune) {
	type plain PutKey
	fmt.Fprintf(f, fmt.FormatString(f, verb), plain(c))
}

// Format prints a as its id.
func (a AccessKey) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "access key %q", a.ID) }

// Format prints c without its secret; see PutKey.Format.
func (c AddAccessKey) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "%v of key %q", c.AccessKey, c.Key) }

// Format prints c without the hidden secret; see PutKey.Format.
func (c DeleteAccessKey) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "access key %q of key %q", c.ID, c.Key)
}

// LogValue hides the secret.
func (a AccessKey) LogValue() slog.Value { return logText(a) }

// Format prints t without its secret and its URL, which may hold a token.
func (t Target) Format(f fmt.State, _ rune) { fmt.Fprintf(f, "%s %q", t.Kind, t.Name) }

// Format prints c as its target; see PutKey.Format.
func (c PutTarget) Format(f fmt.State, verb rune) { c.Target.Format(f, verb) }

// LogValue hides the secret.
func (t Target) LogValue() slog.Value { return logText(t) }

// logText makes v a text for the log. A handler that logs JSON does not call Format, and would show
// the secret. So each type that holds a key logs as text.
func logText(v any) slog.Value { return slog.StringValue(fmt.Sprintf("%+v", v)) }

// LogValue hides the secret.
func (k Key) LogValue() slog.Value { return logText(k) }

// LogValue hides the secret.
func (c PutKey) LogValue() slog.Value { return logText(c) }

// LogValue hides the secret.
func (c Command) LogValue() slog.Value { return logText(c) }

// LogValue hides the secrets.
func (e Entry) LogValue() slog.Value { return logText(e) }

// LogValue hides the secret.
func (a Answer) LogValue() slog.Value { return logText(a) }

// LogValue hides the secret.
func (i Item) LogValue() slog.Value { return logText(i) }
