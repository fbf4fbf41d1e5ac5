package wire_test

import (
	"net/http/httptest"
	"testing"
	"time"

	"weedd/volume/wire"
)

func TestTokensEndByTheMastersTime(t *testing.T) {
	t.Parallel()
	for _, off := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		now := time.Now().Add(off)
		a := wire.Access{WriteKey: []byte("key"), WriteLife: 10 * time.Second, Clock: func() time.Time { return now }}
		r := httptest.NewRequest("PUT", "/1,01", nil)
		r.Header.Set("Authorization", a.Token("1,01", true))
		if err := a.Check(r, "1,01", true); err != nil {
			t.Errorf("%v from the host's clock: a new token is refused", off)
		}
		if now = now.Add(time.Minute); a.Check(r, "1,01", true) == nil {
			t.Errorf("%v from the host's clock: an old token is accepted", off)
		}
	}
}
