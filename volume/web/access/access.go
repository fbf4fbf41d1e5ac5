// Package access decides who may use the public APIs of a node: by token, by address, or by
// the web page that sends the request.
package access

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"weedd/volume"
	"weedd/volume/chunked"
	"weedd/volume/web"
)

// Rules says who may use an API. The zero value lets everybody do everything, except that
// only callers from loopback may destroy data. Its fields do not change while it is used.
type Rules struct {
	WriteKey, ReadKey   []byte           // sign the tokens for writes and deletes, and for reads; without a key no tokens are needed
	WriteLife, ReadLife time.Duration    // of tokens given out; 0 is forever
	Allow               []netip.Prefix   // who may write at a volume server, and ask a master; everybody if empty
	Admin               []netip.Prefix   // who may destroy data, besides loopback
	Monitor             []netip.Prefix   // who else may see the state of the cluster; everybody if empty
	Proxies             []netip.Prefix   // whose word on their clients counts; see TrustProxies
	Proxied             bool             // a proxy on this host forwards requests of others, so loopback proves nothing
	Names               []string         // of this node, in lower case, in addition to its addresses; .example.org is all names there; any if empty
	Clock               func() time.Time // see Now; nil is time.Now

	S3Only     bool   // no address makes an admin, and only Monitor makes a monitor; see Gate
	AdminToken string // makes its bearer an admin; "" for none
	Warning    string // what the page says about these rules; "" for nothing
}

// Now returns the masters' time, by which tokens end and uploads are dated.
func (a *Rules) Now() time.Time {
	if a.Clock == nil {
		return time.Now()
	}
	return a.Clock()
}

// AdminFileID is the file id in tokens that allow their bearer to destroy data. No file
// has this id.
const AdminFileID = "*"

// ErrWrongToken is the one error for every refused token, so that probing reveals nothing.
// It is volume.ErrUnauthorized.
var ErrWrongToken = fmt.Errorf("%w: wrong jwt: the request needs an unexpired token for this file; /dir/assign and /dir/lookup?fileId= return one in the Authorization header", volume.ErrUnauthorized)

// claims are the claims of SeaweedFS's tokens, plus the range of files that a token covers.
type claims struct {
	FileID string `json:"fid"` // without _N
	jwt.RegisteredClaims
	First uint64 `json:"first,omitempty"` // the N of the first file
	Count uint64 `json:"count,omitempty"` // how many from there on; 0, as with SeaweedFS, is all that follow
}

// covers reports whether the token is for the file fid. Ids are compared as text. A token for AdminFileID counts
// only if it expires.
func (c *claims) covers(fid string) bool {
	bare, n := splitFileID(fid)
	switch {
	case c.FileID != bare:
		return false
	case bare == AdminFileID:
		return c.ExpiresAt != nil
	}
	return c.Count == 0 || n >= c.First && n-c.First < c.Count
}

// Token returns the value of an Authorization header that lets its bearer write the file,
// or read it and those that follow it by _1, _2 and so on; "" if no token is needed.
func (a *Rules) Token(fid string, write bool) string {
	if write {
		return a.AssignedToken(fid, 1)
	}
	return a.sign(a.ReadKey, a.ReadLife, claims{FileID: bareFileID(fid)})
}

// AssignedToken is Token for writing count files that were given out together, of which
// fid is the first.
func (a *Rules) AssignedToken(fid string, count uint64) string {
	bare, first := splitFileID(fid)
	return a.sign(a.WriteKey, a.WriteLife, claims{FileID: bare, First: first, Count: count})
}

func (a *Rules) sign(key []byte, life time.Duration, c claims) string {
	if len(key) == 0 {
		return ""
	}
	if life > 0 {
		c.ExpiresAt = jwt.NewNumericDate(a.Now().Add(life))
	}
	s, err := jwt.NewWithClaims(jwt.SigningMethodHS256, c).SignedString(key)
	if err != nil {
		panic(fmt.Sprintf("sign token: %v", err)) // HMAC takes any key, and the claims are ours
	}
	return "Bearer " + s
}

// bareFileID cuts an extension and a _N off the text of a file id.
func bareFileID(fid string) string {
	bare, _ := splitFileID(fid)
	return bare
}

// splitFileID splits the text of a file id into the id without its extension and _N, and the N. An N that is not a
// number, which no valid id has, counts as the largest one.
func splitFileID(fid string) (bare string, n uint64) {
	comma := strings.IndexByte(fid, ',')
	if dot := strings.LastIndexByte(fid, '.'); dot > comma {
		fid = fid[:dot]
	}
	delta := strings.LastIndexByte(fid, '_')
	if delta <= comma {
		return fid, 0
	}
	if text := fid[delta+1:]; text != "" {
		var err error
		if n, err = strconv.ParseUint(text, 10, 64); err != nil {
			n = math.MaxUint64
		}
	}
	return fid[:delta], n
}

// Check refuses a request that needs a token for the file and has no valid one. Ids are
// compared as text. The error is ErrWrongToken.
func (a *Rules) Check(r *http.Request, fid string, write bool) error {
	if !a.Rights(r, write).Cover(fid) {
		return ErrWrongToken
	}
	return nil
}

// Rights are the files for which a request has tokens.
type Rights struct {
	all    bool // no tokens are needed
	claims []claims
}

// Rights reads the tokens of a request. A request that names a thousand files needs that
// only once.
func (a *Rules) Rights(r *http.Request, write bool) Rights {
	key := a.ReadKey
	if write {
		key = a.WriteKey
	}
	if len(key) == 0 {
		return Rights{all: true}
	}
	var out Rights
	for _, text := range presentedTokens(r) {
		var c claims
		if _, err := jwt.ParseWithClaims(text, &c, func(*jwt.Token) (any, error) { return key, nil }, signingMethods, jwt.WithTimeFunc(a.Now)); err == nil {
			out.claims = append(out.claims, c)
		}
	}
	return out
}

// Cover reports whether the request has a token for the file fid, or needs none.
func (rs Rights) Cover(fid string) bool {
	return rs.all || slices.ContainsFunc(rs.claims, func(c claims) bool { return c.covers(fid) })
}

// signingMethods are the accepted ways of signing: those with a shared key.
var signingMethods = jwt.WithValidMethods([]string{"HS256", "HS384", "HS512"})

// presentedTokens finds the tokens of a request: in the query, the header, and the cookie.
func presentedTokens(r *http.Request) []string {
	out := r.URL.Query()["jwt"]
	const bearer = "bearer "
	if h := r.Header.Get("Authorization"); len(h) > len(bearer) && strings.EqualFold(h[:len(bearer)], bearer) {
		out = append(out, h[len(bearer):])
	}
	if c, err := r.Cookie("AT"); err == nil {
		out = append(out, c.Value)
	}
	return out
}

// CheckChunks refuses a manifest that names chunks for which the request has no token, if
// tokens are needed: whoever has a token for a file can read and delete its chunks with
// it. Callers that Allow lists may name any chunks. The error is volume.ErrUnauthorized.
func (a *Rules) CheckChunks(r *http.Request, m chunked.Manifest) error {
	if isListed(callerAddress(r), a.Allow) {
		return nil
	}
	rights := a.Rights(r, len(a.WriteKey) > 0)
	if rights.Cover(AdminFileID) {
		return nil
	}
	for _, c := range m.Chunks {
		if !rights.Cover(c.FileID) {
			return fmt.Errorf("%w: chunk manifest: no token for %.64s: send one for each chunk in a jwt parameter, or add this address to access.allow", volume.ErrUnauthorized, c.FileID)
		}
	}
	return nil
}

// errNotListed is for a caller whose address is not in the list. It is
// volume.ErrUnauthorized.
var errNotListed = fmt.Errorf("%w: this address is not in access.allow", volume.ErrUnauthorized)

// CheckAddress refuses callers that are not listed. The error is errNotListed.
func (a *Rules) CheckAddress(r *http.Request) error {
	if a.Allows(callerAddress(r)) {
		return nil
	}
	return errNotListed
}

// CheckAdmin refuses callers that may not destroy data. Allowed are calls from loopback,
// from an address listed in Admin, or with a token for AdminFileID that is signed with the
// write key and expires. Web pages of other sites may never call. Without a token, the
// request must also be sent to a name of this node. A browser's GET or HEAD is always
// refused; see Ask. The error is volume.ErrUnauthorized.
func (a *Rules) CheckAdmin(r *http.Request) error { return a.checkAction(r, a.checkAdminRights) }

// CheckAdminView is CheckAdmin for a route whose GET changes nothing, so a browser may send it.
func (a *Rules) CheckAdminView(r *http.Request) error {
	return cmp.Or(a.checkSite(r), a.checkAdminRights(r))
}

func (a *Rules) checkAdminRights(r *http.Request) error {
	if a.hasAdminToken(r) {
		return nil
	}
	if a.S3Only {
		return errOnlyS3(r, "the admin's token")
	}
	if !a.isFromAdmin(r) {
		return fmt.Errorf("%w: %s may not call %s: it needs %san address in access.admin or a token for the file id %s",
			volume.ErrUnauthorized, callerAddress(r), r.URL.Path, a.loopbackHint(r), AdminFileID)
	}
	return a.checkHost(r)
}

// CheckMaintainer refuses callers that may not have volumes made or compacted: web pages of
// other sites, a browser's GET and, if Admin or a key is set, everybody whom CheckAdmin refuses.
// The error is volume.ErrUnauthorized.
func (a *Rules) CheckMaintainer(r *http.Request) error {
	if a.RestrictsMaintenance() {
		return a.CheckAdmin(r)
	}
	return a.checkAction(r, func(*http.Request) error { return nil })
}

// RestrictsMaintenance reports whether only admins may have volumes made or compacted.
func (a *Rules) RestrictsMaintenance() bool {
	return len(a.Admin) > 0 || len(a.WriteKey) > 0 || len(a.ReadKey) > 0
}

// CheckMonitor refuses callers that may not see the state of the cluster. If Monitor is
// set, only callers from loopback, in any of the lists, or with a token for AdminFileID
// may. The error is volume.ErrUnauthorized.
func (a *Rules) CheckMonitor(r *http.Request) error {
	if a.mayWatch(callerAddress(r)) || a.isFromAdmin(r) || a.hasAdminToken(r) {
		return nil
	}
	if a.S3Only {
		return errOnlyS3(r, fmt.Sprintf("the address %s in access.monitor, or the admin's token", callerAddress(r)))
	}
	return fmt.Errorf("%w: this address is not in access.monitor", volume.ErrUnauthorized)
}

// RequireMonitor restricts h to callers that CheckMonitor accepts.
func (a *Rules) RequireMonitor(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := a.CheckMonitor(r); err != nil {
			web.WriteErrorStatus(w, r, http.StatusUnauthorized, err.Error())
			return
		}
		h.ServeHTTP(w, r)
	})
}

// Allows reports whether a caller at addr may write at a volume server, and ask a master.
func (a *Rules) Allows(addr netip.Addr) bool { return len(a.Allow) == 0 || isListed(addr, a.Allow) }

// IsAdmin reports whether a caller at addr may destroy data.
func (a *Rules) IsAdmin(addr netip.Addr) bool {
	if a.S3Only {
		return false
	}
	return addr.IsLoopback() && !a.Proxied || isListed(addr, a.Admin)
}

// IsMonitor reports whether a caller at addr may see the state of the cluster.
func (a *Rules) IsMonitor(addr netip.Addr) bool { return a.mayWatch(addr) || a.IsAdmin(addr) }

// mayWatch is IsMonitor for a caller that is no admin.
func (a *Rules) mayWatch(addr netip.Addr) bool {
	if a.S3Only {
		return isListed(addr, a.Monitor)
	}
	return len(a.Monitor) == 0 || isListed(addr, a.Monitor) || isListed(addr, a.Allow)
}

// isFromAdmin reports whether the address of r's caller makes it an admin. Loopback does not count if a proxy has
// forwarded r, because the proxy may be on another host.
func (a *Rules) isFromAdmin(r *http.Request) bool {
	addr := callerAddress(r)
	if addr.IsLoopback() && IsForwarded(r) {
		return false
	}
	return a.IsAdmin(addr)
}

func (a *Rules) hasAdminToken(r *http.Request) bool {
	return a.showsAdminToken(r) || len(a.WriteKey) > 0 && a.Check(r, AdminFileID, true) == nil
}

// loopbackHint returns the words in CheckAdmin's error that mention loopback, if it is trusted.
func (a *Rules) loopbackHint(r *http.Request) string {
	if a.Proxied || IsForwarded(r) {
		return ""
	}
	return "loopback, "
}

// callerAddress returns the address of the peer, or of a trusted proxy's client. If that is not an IP
// address it returns the zero value, which is in no list.
func callerAddress(r *http.Request) netip.Addr {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	return peer.Addr().Unmap().WithZone("")
}

func isListed(addr netip.Addr, list []netip.Prefix) bool {
	return slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// ParsePrefix reads an address, or a network such as 192.168.0.0/16.
func ParsePrefix(s string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(s); err == nil {
		return netip.PrefixFrom(addr.Unmap().WithZone(""), addr.Unmap().BitLen()), nil
	}
	p, err := netip.ParsePrefix(s)
	if err != nil {
		return p, errors.New("is neither an address nor a network such as 192.168.0.0/16")
	}
	return p.Masked(), nil
}
