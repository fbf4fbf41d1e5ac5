package foreign

import "testing"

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
