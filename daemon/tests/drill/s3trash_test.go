//go:build e2e

package drill

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/cli"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume/base/iolock"
)

// This file has the clients that destroy objects, and the admin who brings them back from the trash.

const (
	trashBucket = "rewound"
	// checkTrash fails if a rewind fails without a cause, misses its time, or brings back what it must not.
	checkTrash = "trash"

	mostPlots   = 16 // of the clients, in a chapter
	mostMoments = 12 // of a plot
)

// addTrash turns the trash on in a third of the stories with S3, and in those with small disks, where only a lack of room
// releases it. The further seeds also get a race.
func addTrash(seed uint64, s story) story {
	r := rand.New(rand.NewPCG(seed, 105))
	switch {
	case s.usesS3() && s.shape.small:
		s.shape.trash = day
	case s.usesS3() && r.IntN(3) == 0:
		s.shape.trash = oneOf(r, 5*time.Second, 20*time.Second)
		if seed > fixedSeeds {
			race := step{verb: oneOf(r, "rewind-at-release", "rewind-during-backup"), pick: r.IntN(1000)}
			s.steps = insertStep(r, s.steps, r.IntN(len(s.steps)+1), race)
		}
	}
	return s
}

// trashFeature has plots that are changed and rewound. In half of the stories its bucket has versions.
type trashFeature struct {
	w       *world
	chapter atomic.Pointer[plotChapter] // nil once the metadata may forget
	plots   atomic.Int64
	sent    sync.Map // from an ETag to the key for which it was sent
}

// A plotChapter has the plots of the clients. A later one never rewinds them, since the causes of their losses are forgotten.
type plotChapter struct {
	active [2]atomic.Pointer[plot]
	count  atomic.Int64
}

// A plot is a prefix that one client uses at a time. So its listing between two requests is its state at a quiet moment.
type plot struct {
	*trashFeature
	of     *plotChapter
	prefix string

	mu        iolock.Mutex
	at        place
	versions  []version         // as last observed
	current   map[string]string // likewise; the ETags by key
	moments   []moment
	written   []string        // ETags
	erased    map[string]bool // likewise
	emptied   time.Time       // the last time
	isInDoubt bool            // a request may still take effect
}

// A moment has the ETags of a plot's current objects, by key.
type moment struct {
	time  time.Time
	etags map[string]string
}

func (f *trashFeature) bucket() string  { return trashBucket }
func (f *trashFeature) noteLoss(string) {}
func (f *trashFeature) endHistory()     { f.chapter.Store(nil) }

func (f *trashFeature) prepare(gateway string) {
	p := place{f.w.s3, gateway, trashBucket}
	p.create(false)
	p.abortUploads()
	if f.w.shape.seed%2 == 1 {
		p.mustSend(versioningRequest(metadata.VersioningEnabled))
	}
	f.chapter.Store(&plotChapter{})
}

func (f *trashFeature) checkWhole(gateway string, _ time.Time) {
	if p := (place{f.w.s3, gateway, trashBucket}); f.w.team.isActive.Load() {
		p.abortUploads()
		f.checkSent(checkTrash, p.versions(""))
	}
}

func (f *trashFeature) checkRestored(_ *savedRun, restored place) {
	f.checkSent(checkBackup, restored.versions(""))
}

func (f *trashFeature) checkSent(check string, all []version) {
	for _, v := range all {
		if key, _ := f.sent.Load(v.etag); v.etag != "" && key != v.key {
			f.w.fail(check, "%s/%s has the ETag %s, which was never stored there", trashBucket, v.key, v.etag)
		}
	}
}

func (f *trashFeature) newPlot(of *plotChapter, gateway string) *plot {
	prefix := fmt.Sprintf("p%d/", f.plots.Add(1))
	return &plot{trashFeature: f, of: of, prefix: prefix, at: place{f.w.s3, gateway, trashBucket}, erased: map[string]bool{}}
}

func (f *trashFeature) act(r *rand.Rand, gateway string) {
	c := f.chapter.Load()
	if c == nil || r.IntN(2) == 0 {
		return
	}
	slot := &c.active[r.IntN(len(c.active))]
	p := slot.Load()
	if p == nil && c.count.Add(1) <= mostPlots {
		p = f.newPlot(c, gateway)
		slot.Store(p)
	}
	if p == nil || !p.mu.TryLock() {
		return
	}
	defer p.mu.Unlock()
	p.at.gateway = gateway
	if p.observe() && p.addMoment() {
		p.change(r)
	}
	if p.isInDoubt || len(p.moments) >= mostMoments {
		slot.CompareAndSwap(p, nil)
	}
}

func (p *plot) change(r *rand.Rand) {
	key := p.prefix + drawKey(r)
	switch n := r.IntN(100); {
	case n < 35 || len(p.written) == 0:
		p.put(key, drawBody(r), r.IntN(3) == 0)
	case n < 50:
		p.write(s3Request{method: http.MethodDelete, path: key})
	case n < 65 && len(p.versions) > 0:
		p.write(s3Request{method: http.MethodDelete, path: versionPath(oneOf(r, p.versions...))})
	case n < 70:
		p.empty()
	default:
		before := p.current
		undo := p.rewind(oneOf(r, p.moments...), nil, "--remove-newer")
		if !undo.IsZero() && !p.isInDoubt && r.IntN(2) == 0 {
			p.rewind(moment{undo, before}, nil)
		}
	}
}

func (p *plot) url() string { return "s3://" + trashBucket + "/" + p.prefix }

// observe lists the plot, and reports whether it could.
func (p *plot) observe() bool {
	r := p.at.send(listVersions(p.prefix))
	if !r.ok() {
		return false
	}
	p.versions = p.at.parseVersions(r)
	p.checkSent(checkTrash, p.versions)
	p.current = map[string]string{}
	for i, v := range p.versions {
		if p.erased[v.etag] && p.chapter.Load() == p.of { // limit 4
			p.w.fail(checkTrash, "%s was erased from the trash, and has returned", v)
		}
		if isLatest := i == 0 || p.versions[i-1].key != v.key; isLatest && v.etag != "" {
			p.current[v.key] = v.etag
		}
	}
	return true
}

// addMoment dates what was observed. It fails unless the store's time has passed that date, since a later change might not be dated later.
func (p *plot) addMoment() bool {
	now := p.w.now().Add(time.Nanosecond) // a whole second would stand for all of it
	time.Sleep(time.Millisecond)
	if !p.at.send(s3Request{method: http.MethodDelete, path: versionPath(version{key: "nothing", id: nullID})}).ok() {
		return false
	}
	if !p.storeTime().After(now) {
		return false
	}
	p.moments = append(p.moments, moment{now, p.current})
	return true
}

// storeTime returns the store's time, as the preview of a rewind at the host of the gateway says it; zero if that fails.
func (p *plot) storeTime() time.Time {
	a := p.w.addresses.Load()
	master := choose(max(slices.Index(a.gateways, p.at.gateway), 0), a.masters...)
	client := &http.Client{Transport: &http.Transport{DialContext: p.w.operator.dial, DisableKeepAlives: true}, Timeout: faultDelay}
	ask := fmt.Sprintf(`{"bucket": %q, "prefix": "nothing", "at": "2000-01-01T00:00:00Z"}`, trashBucket)
	response, err := client.Post("http://"+master+s3admin.RewindPath, "application/json", strings.NewReader(ask))
	if err != nil {
		return time.Time{}
	}
	defer response.Body.Close()
	var step struct{ Now time.Time }
	_ = json.NewDecoder(response.Body).Decode(&step) // a refusal has no time
	return step.Now
}

func (p *plot) write(q s3Request) bool {
	r := p.at.send(q, s3error.NoSuchVersion)
	p.isInDoubt = p.isInDoubt || !r.ok() && r.failure() == inDoubt
	return r.ok()
}

func (p *plot) put(key string, body []byte, inParts bool) bool {
	etag := p.w.team.remember(body)
	if inParts {
		etag = p.w.objects.remember(etagOfParts([][]byte{body}), body)
		p.w.team.sent.LoadOrStore(etag, time.Now())
	}
	p.sent.Store(etag, key)
	p.written = append(p.written, etag)
	if !inParts {
		return p.write(s3Request{method: http.MethodPut, path: key, body: body})
	}
	var created struct{ UploadId string }
	if r := p.at.send(s3Request{method: http.MethodPost, path: key + "?uploads"}); !r.ok() || xml.Unmarshal(r.body, &created) != nil {
		return false
	}
	const parts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part></CompleteMultipartUpload>"
	path := key + "?uploadId=" + created.UploadId
	return p.at.send(s3Request{method: http.MethodPut, path: path + "&partNumber=1", body: body}).ok() &&
		p.write(withDocument(http.MethodPost, path, parts, etagOf(body)))
}

// command runs weedd. A slow one may have given up on a master that still has its request.
func (p *plot) command(wire *tripwire, args ...string) (stdout []byte, stderr string, succeeded bool) {
	ctx, cancel := context.WithTimeout(context.Background(), impatience)
	defer cancel()
	o, began := p.w.operator, time.Now()
	stdout, stderr, code := o.execUntil(ctx, cli.Env{Dial: wire.dialer(o)}, o.withMasters(args...)...)
	p.w.journal.note("$ weedd %s\n%s\n%sexit code %d", strings.Join(args, " "), bytes.Join(bytes.Fields(stdout), []byte(" ")), stderr, code)
	p.isInDoubt = p.isInDoubt || code != 0 && len(stdout) == 0 || time.Since(began) > time.Second
	return stdout, stderr, code == 0
}

// empty erases all that was not last observed.
func (p *plot) empty() {
	_, _, succeeded := p.command(nil, "s3", "trash", p.url(), "--empty", "--yes")
	p.emptied = p.w.now()
	for _, etag := range p.written {
		isKept := slices.ContainsFunc(p.versions, func(v version) bool { return v.etag == etag })
		p.erased[etag] = p.erased[etag] || succeeded && !p.isInDoubt && !isKept
	}
}

// rewindReport is the output of weedd s3 rewind.
type rewindReport struct {
	Trash   struct{ Incomplete bool }
	Actions map[string]struct{ Keys []struct{ Key, Error string } }
	Undo    string
}

func (r rewindReport) keepsAsNewer(key string) bool {
	return slices.ContainsFunc(r.Actions["newer"].Keys, func(k struct{ Key, Error string }) bool { return k.Key == key })
}

// rewind goes back to a moment, and tries again if it is interrupted. It returns the time that undoes it, or zero.
func (p *plot) rewind(to moment, wire *tripwire, flags ...string) (undo time.Time) {
	var report rewindReport
	var stderr string
	var succeeded, isRepeated bool
	mayBeChanged := p.isInDoubt
	for tries := range 3 {
		var stdout []byte
		time.Sleep(time.Duration(tries) * time.Second)
		stdout, stderr, succeeded = p.command(wire, append([]string{"s3", "rewind", p.url(), "--at", to.time.Format(time.RFC3339Nano), "--apply", "--json"}, flags...)...)
		if len(stdout) > 0 && !bytes.Contains(stdout, []byte("time stands still")) { // in fake time it does so within an instant
			p.w.must(json.Unmarshal(stdout, &report))
			break
		}
		isRepeated = true
	}
	mustHaveAll := p.mustHaveAllSince(to.time)
	if !succeeded && mustHaveAll && len(to.etags) > 0 && !p.w.chapter.has(^cause(0)) {
		p.w.fail(checkTrash, "the rewind of %s fails without any fault: %s%+v", p.url(), stderr, report)
	}
	if !p.observe() {
		return time.Time{}
	}
	p.readCurrent()
	if !succeeded || mayBeChanged || !p.isDatedRightly() || report.Trash.Incomplete && !mustHaveAll {
		return time.Time{}
	}
	got := maps.Clone(p.current)
	maps.DeleteFunc(got, func(key, _ string) bool { return to.etags[key] == "" && report.keepsAsNewer(key) })
	if !maps.Equal(got, to.etags) {
		p.w.fail(checkTrash, "%s had %v at %v, and after a rewind to that time it has %v: %+v", p.url(), to.etags, to.time, got, report)
	}
	if words := strings.Fields(report.Undo); len(words) > 0 && !isRepeated {
		var err error
		undo, err = time.Parse(time.RFC3339, words[slices.Index(words, "--at")+1])
		p.w.must(err)
	}
	return undo
}

// isDatedRightly reports whether the metadata has all changes of the plot, with their true times (limits 4 and 7).
func (p *plot) isDatedRightly() bool {
	return p.chapter.Load() == p.of && !p.w.team.hadWrongClock.Load()
}

// mustHaveAllSince reports whether the trash has had no reason to release what was removed from the plot after a time.
func (p *plot) mustHaveAllSince(t time.Time) bool {
	w := p.w
	mayLackRoom := w.shape.mayLackRoom() || w.chapter.has(diskTrouble|disaster)
	return p.isDatedRightly() && !mayLackRoom && !w.objects.hasEverForgotten() && p.emptied.Before(t) && w.now().Sub(t) < w.shape.trash
}

// readCurrent checks the bytes of what was last observed. A fault must explain an object that is not served.
func (p *plot) readCurrent() {
	for key := range p.current {
		if r := p.at.send(s3Request{method: http.MethodGet, path: key}, s3error.NoSuchKey); r.ok() && !bytes.Equal(r.body, p.w.objects.body(r.etag())) {
			p.w.fail(checkTrash, "%s has %d bytes that are not those of its ETag: %s", key, len(r.body), r)
		}
	}
}
