package s3admin

import (
	"context"
	"fmt"
	"reflect"
	"testing"

	"weedd/cluster/names"
	"weedd/cluster/names/namestest"
	"weedd/volume"
)

func addition(name string) KeyChange {
	return KeyChange{Action: Add, Name: name, AccessKey: "AK" + name, Secret: "secret"}
}

// refusing is a store that cannot read some queries.
type refusing struct {
	names.Store
	refuses func(names.Query) bool
}

func (s refusing) Ask(ctx context.Context, q names.Query) (names.Answer, error) {
	if s.refuses(q) {
		return names.Answer{}, volume.ErrBadRequest
	}
	return s.Store.Ask(ctx, q)
}

func TestAChangeListsAllKeysOnlyForAnOlderLeader(t *testing.T) {
	for name, refuses := range map[string]func(names.Query) bool{
		"without listings": func(q names.Query) bool { return q.ListKeys != nil || q.ListBuckets != nil },
		"an older leader":  func(q names.Query) bool { return q.GetKey != nil },
	} {
		s, c := admin{refusing{namestest.New(), refuses}}, addition("app")
		if err := s.do(t.Context(), names.Command{Bucket: names.BucketRef{Name: "photos"}, CreateBucket: &names.CreateBucket{}}); err != nil {
			t.Fatal(err)
		}
		c.Rights = map[string]Right{"photos": Write}
		for _, wantChanged := range []bool{true, false} {
			if out, err := s.changeKey(t.Context(), c); err != nil || out.Changed != wantChanged || !reflect.DeepEqual(out.Key.Rights, c.Rights) {
				t.Errorf("%s: %+v, %v", name, out, err)
			}
		}
	}
}

// BenchmarkAddKey adds one key beside many, and removes it.
func BenchmarkAddKey(b *testing.B) {
	for _, count := range []int{100, 1000, names.MaxAccessKeys - 1} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			store := namestest.New()
			for i := range count {
				store.AddKey(fmt.Sprint("other", i))
			}
			for b.Loop() {
				for _, c := range []KeyChange{addition("app"), {Action: Remove, Name: "app"}} {
					if _, err := (admin{store}).changeKey(context.Background(), c); err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
