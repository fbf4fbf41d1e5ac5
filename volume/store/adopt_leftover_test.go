package store

import (
	"context"
	"errors"
	"testing"

	"weedd/volume"
	"weedd/volume/needle"
	"weedd/volume/store/format"
)

func TestWhatIsInTheFilesThatAreLeftOnly(t *testing.T) {
	t.Parallel()
	file := func(time uint64, sum uint32) SurveyRow {
		return SurveyRow{Key: 5, Time: time, Size: 9, Cookie: 1, Sum: sum}
	}
	gone := func(time uint64) SurveyRow { return SurveyRow{Key: 5, Time: time, Size: -1} }
	other := file(2, 1)
	other.Cookie = 2
	for _, tt := range []struct {
		name      string
		left, has []SurveyRow
		only      bool
	}{
		{"a file that the volume lacks", []SurveyRow{file(1, 1)}, nil, true},
		{"the same file", []SurveyRow{file(3, 1)}, []SurveyRow{file(2, 1)}, false},
		{"the same file under another id", []SurveyRow{file(3, 1)}, []SurveyRow{other}, true},
		{"an older file", []SurveyRow{file(1, 1)}, []SurveyRow{file(2, 2)}, false},
		{"a newer file", []SurveyRow{file(3, 1)}, []SurveyRow{file(2, 2)}, true},
		{"another file of unknown time", []SurveyRow{file(0, 1)}, []SurveyRow{file(2, 2)}, true},
		{"a file that was deleted later", []SurveyRow{file(1, 1)}, []SurveyRow{gone(2)}, false},
		{"a file that was written after the deletion", []SurveyRow{file(3, 1)}, []SurveyRow{gone(2)}, true},
		{"a deletion that the volume missed", []SurveyRow{gone(3)}, []SurveyRow{file(2, 1)}, true},
		{"a deletion before the file", []SurveyRow{gone(1)}, []SurveyRow{file(2, 1)}, false},
		{"a deletion of what is not there", []SurveyRow{gone(1)}, nil, false},
	} {
		if only := OnlyIn(tt.left, tt.has); (len(only) == 1) != tt.only {
			t.Errorf("%s: %+v", tt.name, only)
		}
	}
}

// Contents lists a copy of ours by its records, deletions included, as the survey of the
// same files did before they were adopted.
func TestContentsOfACopyOfOurs(t *testing.T) {
	t.Parallel()
	fs := newDisk(t, 1)
	foreignFiles(t, fs, needle.V3)
	s := openStore(t, fs)
	v, err := s.Volume(7)
	must(t, err)
	was, err := v.SurveyLeftover(context.Background())
	must(t, err)
	v, _, err = adoptAll(s, 7)
	must(t, err)
	is, err := v.Contents(context.Background())
	must(t, err)
	if len(OnlyIn(was, is)) > 0 || len(OnlyIn(is, was)) > 0 || len(is) != len(was) {
		t.Errorf("%+v, before %+v", is, was)
	}
	must(t, write(v, record(t, v, 1, []byte("later"))))
	is, err = v.Contents(context.Background())
	must(t, err)
	if only := OnlyIn(is, was); len(only) != 1 || only[0].Key != 1 {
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
	v, err := s.Volume(7)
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
