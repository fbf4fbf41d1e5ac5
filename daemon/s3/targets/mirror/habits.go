package mirror

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"

	"weedd/daemon/s3/targets/s3client"
)

const (
	taggingHeader  = "X-Amz-Tagging"
	redirectHeader = "X-Amz-Website-Redirect-Location"
)

// optionalHeaders are left out of uploads to a server that refuses them. Each has a valid value here, with which to test that.
var optionalHeaders = map[string]string{taggingHeader: "weedd=test", redirectHeader: "/"}

// addedHeaders are those that a server may give to an object which has none. They do not change what its bytes mean.
var addedHeaders = []string{"Cache-Control", "Content-Disposition", "Content-Language", "Expires"}

// habits are the ways in which a server differs from Amazon. They are learnt from its answers, and not from its address,
// since any server may be behind a proxy.
type habits struct {
	ownETags  atomic.Bool // it has given an object another ETag than the source's; see etagHeader
	evenParts atomic.Bool // it has refused parts of different sizes
	refused   sync.Map    // has the names of optionalHeaders
}

func (h *habits) isRefused(name string) bool {
	_, refused := h.refused.Load(name)
	return refused
}

// isUnsupported reports whether err may mean that the server lacks a feature. Servers share no code for that.
func isUnsupported(err error) bool {
	e, refused := errors.AsType[*s3client.Refusal](err)
	return refused && e.Code != "" && !e.MayPass() &&
		(e.Status == http.StatusBadRequest || e.Status == http.StatusMethodNotAllowed || e.Status == http.StatusNotImplemented)
}

// refusesAnyOf reports whether the server refuses every upload with one of the optional headers among these.
func (m *Mirror) refusesAnyOf(ctx context.Context, header http.Header) bool {
	for name := range optionalHeaders {
		if header.Get(name) != "" && m.refusesHeader(ctx, name) {
			return true
		}
	}
	return false
}

// refusesHeader reports whether the server refuses every upload with an optional header, and remembers if so. To find out without
// writing, it sends two uploads with a wrong MD5, one with the header and one without. If the two refusals have different
// codes, the header is the cause of the first.
func (m *Mirror) refusesHeader(ctx context.Context, name string) bool {
	if m.habits.isRefused(name) {
		return true
	}
	with := m.putDamaged(ctx, http.Header{name: {optionalHeaders[name]}})
	if !isUnsupported(with) {
		return false
	}
	without, refused := errors.AsType[*s3client.Refusal](m.putDamaged(ctx, nil))
	if !refused || without.Status != http.StatusBadRequest || s3client.HasCode(with, without.Code) {
		return false
	}
	m.habits.refused.Store(name, true)
	return true
}

// putDamaged sends an upload with a wrong MD5. So it writes nothing, and a comparison may do it.
func (m *Mirror) putDamaged(ctx context.Context, header http.Header) error {
	r := putOf("weedd-test-"+rand.Text(), 1, [16]byte{}, func(w io.Writer) error {
		_, err := w.Write([]byte{0})
		return err
	})
	maps.Copy(r.Header, header)
	_, err := m.put(ctx, r)
	if err == nil { // the server checks no MD5
		_ = m.write(ctx, s3client.Request{Method: http.MethodDelete, Key: r.Key}) // if it stays, comparisons show it
	}
	return err
}

// excuseHabits compares the headers that a copy has with those that its object wants, apart from what servers add or drop.
// It changes has.
func excuseHabits(has, wants map[string]string) Verdict {
	verdict := Same
	for _, name := range addedHeaders {
		if wants[name] == "" {
			delete(has, name)
		}
	}
	if has["Expires"] != wants["Expires"] { // it may have put its own in that place
		verdict, has["Expires"] = Trimmed, wants["Expires"]
	}
	if has[redirectHeader] == "" && wants[redirectHeader] != "" {
		verdict, has[redirectHeader] = Trimmed, wants[redirectHeader]
	}
	if !maps.Equal(has, wants) {
		return OtherMeta
	}
	return verdict
}
