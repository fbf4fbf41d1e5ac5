package consensus

import "testing"

func TestTheNewerRemainsAreKnown(t *testing.T) {
	t.Parallel()
	newer := Remains{Term: 3, Kept: 10, Last: 10}
	for name, older := range map[string]Remains{
		"a shorter log":                 {Term: 3, Kept: 9, Last: 9},
		"a longer log of a former term": {Term: 2, Kept: 12, Last: 12},
		"a later term behind a gap":     {Term: 4, Kept: 5, Last: 12},
	} {
		if !newer.After(older) || older.After(newer) || older.After(older) {
			t.Errorf("%s is not the older one", name)
		}
	}
}
