package access_test

import (
	"encoding/base64"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"weedd/volume"
	"weedd/volume/chunked"
	"weedd/volume/web/access"
)

var testAccess = access.Rules{WriteKey: []byte("write"), ReadKey: []byte("read"), WriteLife: time.Minute}

// signed makes a token by hand.
func signed(t testing.TB, method jwt.SigningMethod, key any, claims jwt.MapClaims) string {
	t.Helper()
	s, err := jwt.NewWithClaims(method, claims).SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTokens(t *testing.T) {
	t.Parallel()
	const fid = "3,01637037d6"
	a, now := testAccess, time.Now()
	good, read := strings.TrimPrefix(a.Token(fid+".jpg", true), "Bearer "), strings.TrimPrefix(a.Token(fid, false), "Bearer ")
	third, five := strings.TrimPrefix(a.Token(fid+"_3", true), "Bearer "), strings.TrimPrefix(a.AssignedToken(fid, 5), "Bearer ")
	hs := func(key string, claims jwt.MapClaims) string {
		return signed(t, jwt.SigningMethodHS256, []byte(key), claims)
	}
	none := signed(t, jwt.SigningMethodNone, jwt.UnsafeAllowNoneSignatureType, jwt.MapClaims{"fid": fid})
	for _, c := range []struct {
		why, token, fid string
		ok              bool
	}{
		{"given out", good, fid, true},
		{"for one that follows and was not given out", good, fid + "_1", false},
		{"for those that were given out with it", five, fid + "_4.jpg", true},
		{"for the next one", five, fid + "_5", false},
		{"for one beyond all numbers", five, fid + "_99999999999999999999", false},
		{"for one that is found by its number", third, fid + "_3", true},
		{"for the one before that", third, fid + "_2", false},
		{"for the first of its row", third, fid, false},
		{"without a count, as SeaweedFS gives them", hs("write", jwt.MapClaims{"fid": fid}), fid + "_7", true},
		{"for the file with an extension", good, fid + ".png", true},
		{"for another cookie", good, "3,01637037d7", false},
		{"for another volume", good, "4,01637037d6", false},
		{"the same number written otherwise", good, "3,0001637037d6", false},
		{"the same number in upper case", good, "3,01637037D6", false},
		{"a read token", read, fid, false},
		{"without end", hs("write", jwt.MapClaims{"fid": fid}), fid, true},
		{"signed by another kind of HMAC", signed(t, jwt.SigningMethodHS512, []byte("write"), jwt.MapClaims{"fid": fid}), fid, true},
		{"over", hs("write", jwt.MapClaims{"fid": fid, "exp": now.Add(-time.Second).Unix()}), fid, false},
		{"not yet", hs("write", jwt.MapClaims{"fid": fid, "nbf": now.Add(time.Hour).Unix()}), fid, false},
		{"another key", hs("writer", jwt.MapClaims{"fid": fid}), fid, false},
		{"no file", hs("write", jwt.MapClaims{}), fid, false},
		{"a file that is a number", hs("write", jwt.MapClaims{"fid": 3}), fid, false},
		{"an end that makes no sense", hs("write", jwt.MapClaims{"fid": fid, "exp": "soon"}), fid, false},
		{"not signed", none, fid, false},
		{"cut off", good[:len(good)-1], fid, false},
		{"no token", "", fid, false},
		{"rubbish", "a.b.c", fid, false},
	} {
		for _, form := range []string{"header", "header in upper case", "query", "cookie"} {
			r := httptest.NewRequest("PUT", "/"+fid, nil)
			switch form {
			case "query":
				r = httptest.NewRequest("PUT", "/"+fid+"?jwt="+c.token, nil)
			case "cookie":
				r.AddCookie(&http.Cookie{Name: "AT", Value: c.token})
			default:
				scheme := "Bearer "
				if form != "header" {
					scheme = "BEARER "
				}
				r.Header.Set("Authorization", scheme+c.token)
			}
			if err := a.Check(r, c.fid, true); (err == nil) != c.ok || !c.ok && !errors.Is(err, access.ErrWrongToken) {
				t.Errorf("%s in the %s: %v", c.why, form, err)
			}
		}
	}
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(good, ".")[1])
	if err != nil || !strings.HasPrefix(string(payload), `{"fid":"`+fid+`","exp":`) {
		t.Errorf("claims %s, %v", payload, err)
	}
	if payload, _ := base64.RawURLEncoding.DecodeString(strings.Split(read, ".")[1]); string(payload) != `{"fid":"`+fid+`"}` {
		t.Errorf("claims for ever %s", payload)
	}
	reader := httptest.NewRequest("GET", "/", nil)
	reader.Header.Set("Authorization", "Bearer "+read)
	if err := a.Check(reader, fid+"_7", false); err != nil {
		t.Errorf("reading one that follows: %v", err)
	}
	open := access.Rules{}
	if err := open.Check(httptest.NewRequest("GET", "/", nil), fid, true); err != nil || open.Token(fid, true) != "" {
		t.Errorf("without keys: %v", err)
	}
}

func TestAddresses(t *testing.T) {
	t.Parallel()
	soon := time.Now().Add(time.Minute).Unix()
	admin := signed(t, jwt.SigningMethodHS256, []byte("write"), jwt.MapClaims{"fid": "*", "exp": soon})
	forEver := signed(t, jwt.SigningMethodHS256, []byte("write"), jwt.MapClaims{"fid": "*"})
	read := signed(t, jwt.SigningMethodHS256, []byte("read"), jwt.MapClaims{"fid": "*", "exp": soon})
	a := testAccess
	a.Allow = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("fd00::/8")}
	a.Admin = []netip.Prefix{netip.MustParsePrefix("10.9.9.9/32")}
	for _, c := range []struct {
		from, token    string
		allowed, admin bool
	}{
		{"127.0.0.1:1", "", false, true}, {"[::1]:1", "", false, true}, {"[::ffff:127.0.0.1]:1", "", false, true},
		{"10.1.1.1:1", "", true, false}, {"[::ffff:10.1.1.1]:1", "", true, false}, {"10.9.9.9:1", "", true, true},
		{"11.1.1.1:1", "", false, false}, {"[fd00::1%eth0]:1", "", true, false}, {"[fe80::1]:1", "", false, false},
		{"@", "", false, false}, {"", "", false, false}, {"host:1", "", false, false},
		{"11.1.1.1:1", admin, false, true}, {"11.1.1.1:1", forEver, false, false}, {"11.1.1.1:1", read, false, false}, {"11.1.1.1:1", "x", false, false},
	} {
		r := httptest.NewRequest("POST", "/col/delete", nil)
		r.RemoteAddr = c.from
		r.Header.Set("X-Forwarded-For", "127.0.0.1")
		if c.token != "" {
			r.Header.Set("Authorization", "Bearer "+c.token)
		}
		if err := a.CheckAddress(r); (err == nil) != c.allowed || err != nil && !errors.Is(err, volume.ErrUnauthorized) {
			t.Errorf("%s may call: %v", c.from, err)
		}
		if err := a.CheckAdmin(r); (err == nil) != c.admin || err != nil && !errors.Is(err, volume.ErrUnauthorized) {
			t.Errorf("%s may destroy: %v", c.from, err)
		}
	}
	for site, ok := range map[string]bool{"cross-site": false, "same-site": false, "same-origin": true, "none": true} {
		r := httptest.NewRequest("POST", "/col/delete?collection=x", nil) // as a form in a page has it
		r.RemoteAddr = "127.0.0.1:5"
		r.Header.Set("Sec-Fetch-Site", site)
		if err := testAccess.CheckAdmin(r); (err == nil) != ok || err != nil && !errors.Is(err, volume.ErrUnauthorized) {
			t.Errorf("a browser on this host, %s: %v", site, err)
		}
	}
	if err := testAccess.CheckAddress(httptest.NewRequest("GET", "/", nil)); err != nil {
		t.Errorf("without a list: %v", err)
	}
	for text, want := range map[string]string{"10.1.2.3": "10.1.2.3/32", "10.1.2.3/8": "10.0.0.0/8", "::1": "::1/128", "::ffff:10.0.0.1": "10.0.0.1/32", "x": "", "10.0.0.0/33": "", "": ""} {
		if p, err := access.ParsePrefix(text); (err == nil) != (want != "") || err == nil && p.String() != want {
			t.Errorf("%q: %v, %v", text, p, err)
		}
	}
}

// A client that may write one file must not reach others by a manifest that names them.
func TestChunksNeedTokensOfTheirOwn(t *testing.T) {
	t.Parallel()
	soon := time.Now().Add(time.Minute).Unix()
	token := func(fids ...string) (out []string) {
		for _, fid := range fids {
			out = append(out, strings.TrimPrefix(testAccess.AssignedToken(fid, 2), "Bearer "))
		}
		return out
	}
	m := chunked.Manifest{Chunks: []chunked.Chunk{{FileID: "3,0aff"}, {FileID: "3,0aff_1"}, {FileID: "4,0bff"}}}
	for _, c := range []struct {
		why    string
		a      access.Rules
		tokens []string
		ok     bool
	}{
		{"no keys", access.Rules{}, nil, true},
		{"a token for the manifest alone", testAccess, token("3,01ff"), false},
		{"one for some of the chunks", testAccess, token("3,01ff", "3,0aff"), false},
		{"one for each", testAccess, token("3,01ff", "3,0aff", "4,0bff"), true},
		{"one for all files", testAccess, []string{signed(t, jwt.SigningMethodHS256, []byte("write"), jwt.MapClaims{"fid": "*", "exp": soon})}, true},
		{"a listed caller", access.Rules{WriteKey: []byte("write"), Allow: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}, nil, true},
		{"another one", access.Rules{WriteKey: []byte("write"), Allow: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}, nil, false},
		{"a key for reads alone", access.Rules{ReadKey: []byte("read")}, nil, false},
	} {
		r := httptest.NewRequest("PUT", "/3,01ff?cm=true&jwt="+strings.Join(c.tokens, "&jwt="), nil) // from 192.0.2.1
		if err := c.a.CheckChunks(r, m); (err == nil) != c.ok || err != nil && !errors.Is(err, volume.ErrUnauthorized) {
			t.Errorf("%s: %v", c.why, err)
		}
	}
}

// Only a text that was signed for a file is a token for it.
func FuzzToken(f *testing.F) {
	a := testAccess
	f.Add(strings.TrimPrefix(a.Token("3,01637037d6", true), "Bearer "), "3,01637037d7")
	f.Add("eyJhbGciOiJub25lIn0.eyJmaWQiOiIzLDAxIn0.", "3,01")
	f.Add("a.b.c", "")
	f.Add("", "*")
	f.Fuzz(func(t *testing.T, token, fid string) {
		r := httptest.NewRequest("PUT", "/", nil)
		r.Header.Set("Authorization", "Bearer "+token)
		other := access.Rules{WriteKey: []byte("a key of this run alone " + time.Now().String())}
		if other.Check(r, fid, true) == nil {
			t.Errorf("%q is good for %q", token, fid)
		}
	})
}

func TestTokensEndByTheMastersTime(t *testing.T) {
	t.Parallel()
	for _, off := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		now := time.Now().Add(off)
		a := access.Rules{WriteKey: []byte("key"), WriteLife: 10 * time.Second, Clock: func() time.Time { return now }}
		r := httptest.NewRequest("PUT", "/1,01", nil)
		r.Header.Set("Authorization", a.Token("1,01", true))
		if err := a.Check(r, "1,01", true); err != nil {
			t.Errorf("%v from the host's clock: a new token is refused", off)
		}
		now = now.Add(time.Minute)
		if a.Check(r, "1,01", true) == nil {
			t.Errorf("%v from the host's clock: an old token is accepted", off)
		}
	}
}
