package cli

import "testing"

func TestOnlyASmallHostWithoutAQuotaGetsMoreThreads(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ cores, chosen, want int }{
		{cores: 1, chosen: 1, want: 2},
		{cores: 2, chosen: 2, want: 4},
		{cores: 3, chosen: 3, want: 4},
		{cores: 4, chosen: 4},
		{cores: 64, chosen: 64},
		{cores: 3, chosen: 2},
		{cores: 64, chosen: 2},
	} {
		if got := threadsFor(c.cores, c.chosen); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
