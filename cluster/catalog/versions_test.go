package catalog_test

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/volume"
)

// names lists the JSON names in a type, at any depth.
func names(prefix string, typ reflect.Type) (out []string) {
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
		typ = typ.Elem()
	}
	text, plain := reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[json.Marshaler]()
	if typ.Kind() != reflect.Struct || typ.Implements(text) || typ.Implements(plain) {
		return nil
	}
	for f := range typ.NumField() {
		name, _, _ := strings.Cut(typ.Field(f).Tag.Get("json"), ",")
		out = append(out, prefix+name)
		out = append(out, names(prefix+name+".", typ.Field(f).Type)...)
	}
	return out
}

// version1 lists the names that the first release knows.
func version1(t testing.TB) []string {
	b, err := os.ReadFile("testdata/version1.txt")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(b))
}

func TestWhatCameLaterIsListedWithItsVersion(t *testing.T) {
	known, listed := version1(t), catalog.Listed()
	for _, name := range names("", reflect.TypeFor[catalog.Command]()) {
		i := slices.IndexFunc(listed, func(l catalog.Feature) bool { return strings.HasPrefix(name+".", l.Name+".") })
		if !slices.Contains(known, name) && i < 0 {
			t.Errorf("%s is not in the table of what came after version 1: masters of that version stop at it", name)
		}
	}
	for _, l := range listed {
		if slices.Contains(known, l.Name) || l.Version < 2 || l.Version > cluster.ProtocolVersion || l.What == "" {
			t.Errorf("%s is listed as of version %d (%q); this build speaks %d", l.Name, l.Version, l.What, cluster.ProtocolVersion)
		}
		if cmd := commandWith(l.Name); cmd.Version() != l.Version {
			t.Errorf("a command with %s is taken for one of version %d, not %d: %s", l.Name, cmd.Version(), l.Version, cmd.Encode())
		}
	}
	for _, name := range known {
		if strings.HasPrefix(name, "snapshot.") {
			continue
		}
		if v := commandWith(name).Version(); v != 1 {
			t.Errorf("%s is taken for one of version %d, and version 1 knows it", name, v)
		}
	}
}

// commandWith returns a command that has only the field of this name, and what encloses it.
func commandWith(name string) (cmd catalog.Command) {
	v := reflect.ValueOf(&cmd).Elem()
	for part := range strings.SplitSeq(name, ".") {
		for v.Kind() == reflect.Pointer || v.Kind() == reflect.Slice {
			v = inner(v)
		}
		v = v.FieldByIndex(field(v.Type(), part))
	}
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct {
		v = inner(v)
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString("x")
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Struct:
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
	return cmd
}

// inner returns the value in a pointer or slice, and creates it if needed.
func inner(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		return v.Elem()
	}
	if v.Len() == 0 {
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	}
	return v.Index(0)
}

func field(typ reflect.Type, name string) []int {
	for f := range typ.NumField() {
		if tag, _, _ := strings.Cut(typ.Field(f).Tag.Get("json"), ","); tag == name {
			return []int{f}
		}
	}
	panic("no field " + name + " in " + typ.String())
}

// A cluster that has used nothing new can go back to version 1.
func TestASnapshotWithNothingNewIsOneOfVersion1(t *testing.T) {
	t.Parallel()
	known := version1(t)
	rapid.Check(t, func(t *rapid.T) {
		c := catalog.New()
		for range rapid.IntRange(0, 20).Draw(t, "commands") {
			if cmd := command(t, c); cmd.Version() == 1 {
				c, _ = c.Apply(cmd)
			}
		}
		var out bytes.Buffer
		if err := c.Write(&out); err != nil {
			t.Fatal(err)
		}
		var written map[string]any
		if err := json.Unmarshal(out.Bytes(), &written); err != nil {
			t.Fatal(err)
		}
		if written["format"] != 1.0 {
			t.Fatalf("format %v", written["format"])
		}
		for _, name := range namesIn(written, "snapshot.") {
			if !slices.Contains(known, name) {
				t.Fatalf("%s was written, which version 1 does not know", name)
			}
		}
	})
}

// namesIn lists the names in a decoded value.
func namesIn(v any, prefix string) (out []string) {
	switch v := v.(type) {
	case map[string]any:
		for name, in := range v {
			out = append(append(out, prefix+name), namesIn(in, prefix+name+".")...)
		}
	case []any:
		for _, in := range v {
			out = append(out, namesIn(in, prefix)...)
		}
	}
	return out
}

// This test takes drains for a new command and forgetting for a new field.
func TestWhatIsNewMarksTheCatalog(t *testing.T) {
	catalog.Pretend(t,
		catalog.Feature{Name: "drain", Version: cluster.ProtocolVersion, What: "draining", UsedBy: func(c catalog.Command) bool { return c.Drain != nil }},
		catalog.Feature{Name: "delete.forget", Version: cluster.ProtocolVersion + 1, What: "forgetting", UsedBy: func(c catalog.Command) bool { return c.Delete != nil && c.Delete.Forget }})
	forget := catalog.Command{Delete: &catalog.Delete{Forget: true}}
	drain := catalog.Command{Drain: &catalog.Drain{Node: "a"}}
	for cmd, want := range map[*catalog.Command]uint8{&drain: cluster.ProtocolVersion, &forget: cluster.ProtocolVersion + 1,
		{Delete: &catalog.Delete{}}: 1, {Keys: &catalog.Keys{Count: 1}}: 1} {
		if got := cmd.Version(); got != want {
			t.Errorf("%s is of version %d, not %d", cmd.Encode(), got, want)
		}
	}
	waits := catalog.BlockedFeatures(func(version uint8) error {
		if version > cluster.ProtocolVersion {
			return &cluster.UpgradeError{Version: version, Masters: []string{"m1"}}
		}
		return nil
	})
	if len(waits) != 1 || waits[0].What != "forgetting" {
		t.Errorf("waiting: %+v", waits)
	}

	again := func(c *catalog.Catalog) (*catalog.Catalog, error) {
		var out bytes.Buffer
		if err := c.Write(&out); err != nil {
			t.Fatal(err)
		}
		return catalog.Read(&out)
	}
	c, _ := catalog.New().Apply(catalog.Command{Keys: &catalog.Keys{Count: 1}})
	if c.Version() != 1 {
		t.Errorf("nothing new was used, and it is of version %d", c.Version())
	}
	c, res := c.Apply(catalog.Command{Drain: &catalog.Drain{}})
	if !errors.Is(res.Err, volume.ErrBadRequest) || c.Version() != cluster.ProtocolVersion {
		t.Errorf("a refused command is in the log, too: %v, version %d", res.Err, c.Version())
	}
	c, err := again(c)
	if err != nil || c.Version() != cluster.ProtocolVersion || c.Ceiling() != 2 {
		t.Fatalf("read again: %v, %+v", err, c)
	}
	c, _ = c.Apply(forget)
	if _, err := again(c); !errors.Is(err, catalog.ErrNewer) {
		t.Errorf("this build read a snapshot of a later version: %v", err)
	}
}

func TestASnapshotIsNotReadInPart(t *testing.T) {
	t.Parallel()
	for _, s := range []string{`{"format":1,"ceiling":1,"dance":1}`, `{"format":77,"ceiling":1}`,
		`{"format":1,"ceiling":1,"max_volume":1,"volumes":[{"volume":1,"dance":1}]}`} {
		if _, err := catalog.Read(strings.NewReader(s)); !errors.Is(err, catalog.ErrNewer) {
			t.Errorf("%s: %v", s, err)
		}
	}
	if _, err := catalog.Read(strings.NewReader(`{"format":1,"ceiling":"x"}`)); err == nil || errors.Is(err, catalog.ErrNewer) {
		t.Errorf("garbage: %v", err)
	}
}
