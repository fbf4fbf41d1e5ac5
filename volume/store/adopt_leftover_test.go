package store

import (
	"context"
	"errors"
	"testing"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/foreign"
	"weedd/volume/store/format"
)

// Contents lists a copy of ours by its records, deletions included, as the survey of the
// same files did before they were adopted.
func TestContentsOfACopyOfOurs(t *testing.T) {
	t.Parallel()
	fs := newDisk(t, 1)
	foreignFiles(t, fs, needle.V3)
	s := openStore(t, fs)
	before, err := s.Foreign(7)
	must(t, err)
	was, err := before.SurveyLeftover(context.Background())
	must(t, err)
	v, _, err := adoptAll(s, 7)
	must(t, err)
	is, err := v.Contents(context.Background())
	must(t, err)
	if len(foreign.OnlyIn(was, is)) > 0 || len(foreign.OnlyIn(is, was)) > 0 || len(is) != len(was) {
		t.Errorf("%+v, before %+v", is, was)
	}
	must(t, write(v, record(t, v, 1, []byte("later"))))
	is, err = v.Contents(context.Background())
	must(t, err)
	if only := foreign.OnlyIn(is, was); len(only) != 1 || only[0].Key != 1 {
		t.Errorf("%+v", only)
	}
}

// Damaged files are listed by their index.
func TestDamagedFilesThatAreLeftAreListed(t *testing.T) {
	t.Parallel()
	fs := newDisk(t, 1)
	foreignFiles(t, fs, needle.V3)
	flip(t, fs, "/d/7.dat", format.SuperBlockSize+22)
	s := openStore(t, fs)
	v, err := s.Foreign(7)
	must(t, err)
	left, err := v.SurveyLeftover(context.Background())
	must(t, err)
	if len(left) != 3 || left[0].Cookie != cookieOf(1) {
		t.Errorf("%+v", left)
	}
}

func TestACopyOfOursIsNotMovedAsLeft(t *testing.T) {
	t.Parallel()
	_, s, v := newVolume(t)
	must(t, write(v, record(t, v, 1, []byte("one"))))
	if err := s.SetAsideLeftover(7, "late", nil); !errors.Is(err, volume.ErrStale) {
		t.Error(err)
	}
}
