package metadata

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3rules"
)

// layout adds a line for each field of each struct within t. It returns how t is encoded.
func layout(t reflect.Type, lines map[string]bool) string {
	switch t.Kind() {
	case reflect.Pointer:
		return "*" + layout(t.Elem(), lines)
	case reflect.Slice:
		return "[]" + layout(t.Elem(), lines)
	case reflect.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), layout(t.Elem(), lines))
	case reflect.Map:
		return "map[" + layout(t.Key(), lines) + "]" + layout(t.Elem(), lines)
	case reflect.Struct:
		for i := 0; i < t.NumField() && t.PkgPath() != "time"; i++ {
			lines[fmt.Sprintf("%s %02d %s %s", t, i, t.Field(i).Name, layout(t.Field(i).Type, lines))] = true
		}
		return t.String()
	}
	return t.Kind().String()
}

func TestEncodedStructsGrowOnlyAtTheirEnds(t *testing.T) {
	lines := map[string]bool{}
	for _, v := range []any{
		Entry{}, Outcome{}, Query{}, Answer{}, Item{},
		state{}, bucketRow{}, settingsRow{}, s3rules.Group{}, objectHead{}, objectTail{}, uploadRow{}, contentOwner{}, blobRow{}, garbageRow{}, run{}, rank{}, feedRow{},
		policy.OfKey{},
	} {
		layout(reflect.TypeOf(v), lines)
	}
	text, err := os.ReadFile("testdata/layout.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if !lines[line] {
			t.Errorf("logs, rows and other nodes have the field %q; it must keep its position and its type", line)
		}
		delete(lines, line)
	}
	var added []string
	for line := range lines {
		added = append(added, line)
		if strings.Fields(line)[1] >= "64" {
			t.Errorf("a struct has at most 64 fields: %s", line)
		}
	}
	slices.Sort(added)
	if len(added) > 0 {
		t.Errorf("add these to testdata/layout.txt:\n%s", strings.Join(added, "\n"))
	}
}
