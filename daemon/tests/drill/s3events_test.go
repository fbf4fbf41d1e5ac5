//go:build e2e

package drill

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file holds the events against the writes of all clients, in all their buckets.

const (
	// checkEvents fails if an event is missing, out of order, or has no write.
	checkEvents = "events"

	webhookName = "hook"
	// eventDelay is how long an event may take without any fault.
	eventDelay = 2 * time.Second
)

type objectName struct{ bucket, key string }

// A deed is what a request and its event have in common.
type deed struct {
	name    string // of the event; deletion for all of that family
	etag    string // of a plain upload
	version string // that the request names
}

const deletion = "ObjectRemoved"

// A write is a request that may have changed a key.
type write struct {
	deed
	began, ended time.Time // ended is far ahead if it is in doubt
	created      string    // the id of the version or marker in its response
	// isOwed says that it must have an event. A deletion that adds no marker needs one only if it has found something.
	isOwed bool
}

func (w write) String() string {
	const format = "2 15:04:05.0000"
	return fmt.Sprintf("%v %s from %s to %s, owed: %t", w.deed, w.created, w.began.Format(format), w.ended.Format(format), w.isOwed)
}

func (w write) mayDoNothing() bool { return w.name == deletion && w.created == "" }

func (w write) isAnnouncedBy(a announcement) bool {
	return w.deed == a.deed() && (w.created == "" || w.created == a.version)
}

func (a announcement) deed() deed {
	switch a.name {
	case "ObjectCreated:Put":
		if a.bucket != secretBucket {
			return deed{name: a.name, etag: a.etag}
		}
	case "ObjectRemoved:DeleteMarkerCreated":
		return deed{name: deletion}
	case "ObjectRemoved:Delete":
		return deed{name: deletion, version: a.version}
	case "ObjectTagging:Put", "ObjectTagging:Delete":
		return deed{name: a.name, version: a.version}
	}
	return deed{name: a.name}
}

func (a announcement) creates() bool {
	return strings.HasPrefix(a.name, "ObjectCreated:") || strings.HasSuffix(a.name, ":DeleteMarkerCreated")
}

func (a announcement) removes() bool {
	return a.name == "ObjectRemoved:Delete" || a.name == "LifecycleExpiration:Delete"
}

// events is the writes that the receiver must hear of. Safe for concurrent use.
type events struct {
	w        *world
	receiver *receiver

	mu      sync.Mutex
	watched map[string]bool // the buckets that surely have the rule
	writes  map[objectName][]write
}

func newEvents(w *world) *events {
	return &events{w: w, receiver: newReceiver(w), watched: map[string]bool{}, writes: map[objectName][]write{}}
}

const notificationRule = `<NotificationConfiguration><QueueConfiguration><Id>all</Id><Queue>arn:weedd:sqs:::%s</Queue>
<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event><Event>s3:ObjectTagging:*</Event><Event>s3:LifecycleExpiration:*</Event>
</QueueConfiguration></NotificationConfiguration>`

// prepare adds the webhook and the rules, unless the metadata still has them. The cluster is whole.
func (e *events) prepare() {
	w := e.w
	e.receiver.start()
	w.addTarget(webhookName, "--webhook", "http://"+receiverAddr.String()+"/events", "--secret-file", w.writeWebhookSecret(e.receiver.key))
	owners := map[string]credentials{bucketName: appKey}
	for _, f := range w.team.judged() {
		owners[f.bucket()] = teamKey
	}
	for bucket, owner := range owners {
		q := withDocument(http.MethodPut, "?notification", notificationRule, webhookName)
		q.as = owner
		place{w.s3, w.addresses.Load().gateways[0], bucket}.mustSend(q)
		e.mu.Lock()
		e.watched[bucket] = true
		e.mu.Unlock()
	}
}

// record notes a request that has ended, unless it can have no event.
func (e *events) record(q s3Request, r s3Response, began time.Time) {
	key, d := e.deedOf(q)
	if key == "" || d.name == "" || q.breaksOff || !r.ok() && r.failure() == hadNoEffect {
		return
	}
	next, bucket := write{deed: d, began: began, ended: time.Now()}, cmp.Or(q.bucket, bucketName)
	if (bucket == quotaBucket || bucket == secretBucket) && d.version == nullID { // their clients name that version also without versioning
		next.version = ""
	}
	if !r.ok() {
		next.ended = began.Add(longRetention)
	} else if d.version == "" {
		next.created = r.header.Get(versionHeader)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	next.isOwed = r.ok() && e.watched[bucket]
	name := objectName{bucket, key}
	e.writes[name] = append(e.writes[name], next)
}

func (e *events) deedOf(q s3Request) (key string, _ deed) {
	u, err := url.Parse("/" + q.path)
	e.w.must(err)
	key, query := u.Path[1:], u.Query()
	version := query.Get("versionId")
	query.Del("versionId")
	switch isPlain := len(query) == 0; {
	case q.method == http.MethodPut && isPlain && q.header["x-amz-copy-source"] != "":
		return key, deed{name: "ObjectCreated:Copy"}
	case q.method == http.MethodPut && isPlain && q.bucket == secretBucket: // no client knows its ETag beforehand
		return key, deed{name: "ObjectCreated:Put"}
	case q.method == http.MethodPut && isPlain:
		return key, deed{name: "ObjectCreated:Put", etag: etagOf(q.body)}
	case q.method == http.MethodPost && query.Has("uploadId"):
		return key, deed{name: "ObjectCreated:CompleteMultipartUpload"}
	case q.method == http.MethodPut && query.Has("tagging"):
		return key, deed{name: "ObjectTagging:Put", version: version}
	case q.method == http.MethodDelete && query.Has("tagging"):
		return key, deed{name: "ObjectTagging:Delete", version: version}
	case q.method == http.MethodDelete && isPlain:
		return key, deed{name: deletion, version: version}
	case query.Has("delete"):
		var named struct {
			Object struct{ Key, VersionId string }
		}
		e.w.must(xml.Unmarshal(q.body, &named))
		return named.Object.Key, deed{name: deletion, version: named.Object.VersionId}
	}
	return key, deed{}
}

// forget excuses the events of the changes that the metadata may have lost, and of all until the next prepare (limit 4).
func (e *events) forget(keptUntil time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	clear(e.watched)
	for _, writes := range e.writes {
		for i, w := range writes {
			writes[i].isOwed = w.isOwed && w.ended.Before(keptUntil)
		}
	}
}

// checkPrompt fails if an upload has no event after eventDelay, unless it is of the rejected key.
func (e *events) checkPrompt(rejected string) {
	heard := e.receiver.byKey()
	e.mu.Lock()
	defer e.mu.Unlock()
	for name, writes := range e.writes {
		for _, w := range writes {
			isDue := w.isOwed && w.etag != "" && time.Since(w.ended) > eventDelay
			if isDue && name.bucket+"/"+name.key != rejected && !slices.ContainsFunc(heard[name], w.isAnnouncedBy) {
				e.w.fail(checkEvents, "the receiver rejects only %s, and has not heard of %v: %+v", rejected, name, w)
			}
		}
	}
}

// check is called when the webhook has no backlog, and no client runs.
func (e *events) check() {
	heard := e.receiver.byKey()
	e.mu.Lock()
	defer e.mu.Unlock()
	for name := range e.writes {
		heard[name] = heard[name][:len(heard[name])] // so that a key without any event is judged too
	}
	for name, all := range heard {
		if name.bucket == trashBucket { // rewinds write there too; see checkReplay
			continue
		}
		writes := e.writes[name]
		all = slices.DeleteFunc(slices.Clone(all), func(a announcement) bool {
			return name.bucket == lifecycleBucket && strings.HasPrefix(a.name, "LifecycleExpiration:")
		})
		if err := errors.Join(e.checkCounts(all, writes), e.checkOrder(all, writes), checkDeletions(all, writes)); err != nil {
			e.w.fail(checkEvents, "%v: %v\nthe events:\n%s\nthe writes:\n%s", name, err, lines(heard[name]), lines(writes))
		}
	}
}

func lines[T any](all []T) (text string) {
	for _, one := range all {
		text += fmt.Sprintf("\t%+v\n", one)
	}
	return text
}

// checkCounts wants one event for each acknowledged write, and at most one for each that is in doubt. So a repeat with a
// new sequencer fails it, and so does the event of a refused write, a restore or resealing.
func (e *events) checkCounts(all []announcement, writes []write) error {
	least, most, have := map[deed]int{}, map[deed]int{}, map[deed]int{}
	for _, w := range writes {
		most[w.deed]++
		if !w.isOwed || w.mayDoNothing() {
			continue
		}
		least[w.deed]++
		if !slices.ContainsFunc(all, w.isAnnouncedBy) {
			return fmt.Errorf("this write has no event: %+v", w)
		}
	}
	for _, a := range all {
		have[a.deed()]++
		if have[a.deed()] > most[a.deed()] || !slices.ContainsFunc(writes, func(w write) bool { return w.isAnnouncedBy(a) }) {
			return fmt.Errorf("this event has no write: %+v", a)
		}
		if strings.HasPrefix(a.name, "ObjectCreated:") && a.size != len(e.w.objects.plainBytes(a.bucket, a.key, a.etag)) {
			return fmt.Errorf("this event has a wrong size or ETag: %+v", a)
		}
	}
	for d, n := range least {
		if have[d] < n {
			return fmt.Errorf("%d writes %+v have %d events", n, d, have[d])
		}
	}
	return nil
}

// spanOf returns the time in which the write of an event has taken effect.
func spanOf(a announcement, writes []write) (began, ended time.Time) {
	for _, w := range writes {
		if w.isAnnouncedBy(a) && (began.IsZero() || w.began.Before(began)) {
			began = w.began
		}
		if w.isAnnouncedBy(a) && w.ended.After(ended) {
			ended = w.ended
		}
	}
	return began, ended
}

// checkOrder wants the first deliveries in the order of their sequencers, and those in the order of the writes. After a
// recovery only the store's time keeps that order (limit 4).
func (e *events) checkOrder(all []announcement, writes []write) error {
	if e.w.team.doubtsTime() && e.w.objects.hasEverForgotten() {
		return nil
	}
	if e.w.objects.hasEverForgotten() { // a recovery may commit a write that only one master had
		all = slices.DeleteFunc(slices.Clone(all), func(a announcement) bool {
			_, ended := spanOf(a, writes)
			mayBeUndone := func(w write) bool { return !w.isOwed && w.isAnnouncedBy(a) && w.ended.Before(e.w.masterRestoredAt) }
			return ended.After(time.Now()) || slices.ContainsFunc(writes, mayBeUndone)
		})
	}
	var latest time.Time
	for i, a := range all {
		if i > 0 && (a.sequencer <= all[i-1].sequencer || len(a.sequencer) != len(all[i-1].sequencer)) {
			return fmt.Errorf("%s has arrived after %s", a.sequencer, all[i-1].sequencer)
		}
		began, ended := spanOf(a, writes)
		if !ended.IsZero() && ended.Before(latest) {
			return fmt.Errorf("%s is of a write that had ended before an earlier event's began", a.sequencer)
		}
		if began.After(latest) {
			latest = began
		}
	}
	return nil
}

// checkDeletions wants an event after the last one that has created what an acknowledged deletion names. It is of that
// deletion, or of an earlier one.
func checkDeletions(all []announcement, writes []write) error {
	for _, w := range writes {
		if !w.isOwed || !w.mayDoNothing() {
			continue
		}
		for _, a := range slices.Backward(all) {
			if a.version != w.version {
				continue
			}
			if a.removes() {
				break
			}
			isOwed := slices.ContainsFunc(writes, func(w write) bool { return w.isOwed && w.isAnnouncedBy(a) })
			if _, ended := spanOf(a, writes); a.creates() && isOwed && ended.Before(w.began) {
				return fmt.Errorf("this deletion has no event: %+v", w)
			}
		}
	}
	return nil
}

// checkReplay does what an application does that keeps an index. That must have nothing which the store lacks, and all
// markers of lifecycle rules. It also covers the events that no request causes.
func (e *events) checkReplay() {
	type versionName struct {
		objectName
		version string
	}
	index := map[versionName]string{}
	for name, all := range e.receiver.byKey() {
		for _, a := range all {
			if v := (versionName{name, cmp.Or(a.version, nullID)}); a.creates() {
				index[v] = a.etag
			} else if a.removes() {
				delete(index, v)
			}
		}
	}
	for bucket, versions := range e.w.versionsByBucket() {
		for _, o := range versions {
			v := versionName{objectName{bucket, o.Key}, cmp.Or(string(o.Version), nullID)}
			if _, isKnown := index[v]; !isKnown && bucket == lifecycleBucket && o.DeleteMarker {
				e.w.fail(checkEvents, "a lifecycle rule has added the marker %v, and no event says so", v)
			}
			if bucket == trashBucket && index[v] != o.ETag && !e.w.objects.hasEverForgotten() { // limit 4
				e.w.fail(checkEvents, "%v has the ETag %q, and its last event has %q", v, o.ETag, index[v])
			}
			delete(index, v)
		}
	}
	for v, etag := range index {
		e.w.fail(checkEvents, "%v with the ETag %q is gone, and no event says so", v, etag)
	}
}
