//go:build e2e

package drill

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metagroup"
	"weedd/volume"
)

// This file has the steps and the checks of encryption.

// checkSealed fails if a disk has plain bytes that should be sealed, or if resealing leaves something out or changes it.
const checkSealed = "sealed"

// addEncryption gives half of the stories with S3 keys. Their steps have random numbers of their own, and need no time. Only
// wrong-key is a fault, so the fixed seeds have it last.
func addEncryption(seed uint64, s story) story {
	if !s.usesS3() || seed/8%2 == 0 {
		return s
	}
	r, first := rand.New(rand.NewPCG(seed, 9)), 0
	if s.shape.small { // see addSmallDisks
		first = 2
	}
	insert := func(next step) { s.steps = insertStep(r, s.steps, first+r.IntN(len(s.steps)-first+1), next) }
	s.shape.sealed = s.shape.s3 && r.IntN(2) == 0
	for _, verb := range []string{"rotate-key", oneOf(r, "rotate-key", "reseal")} {
		insert(step{verb: verb, pick: r.IntN(1000)})
	}
	fault := step{verb: "wrong-key", host: oneOf(r, -1, 1, 2, 3), pick: r.IntN(1000)}
	switch {
	case r.IntN(3) == 0:
	case seed <= fixedSeeds:
		fault.after = time.Second
		s.steps = append(s.steps, fault)
	default:
		insert(fault)
	}
	return s
}

// keyLine returns the n-th key of any story. A cluster that a backup is restored into has restoredKey, and a mistake
// brings strangeKey.
func keyLine(n int) string { return fmt.Sprintf("%x\n", sha256.Sum256(fmt.Append(nil, "key ", n))) }

const (
	mostKeys    = 8
	restoredKey = mostKeys
	strangeKey  = mostKeys + 1
)

// allKeys opens whatever a story has sealed. The operator has a copy.
var allKeys, allKeyLines = func() (*seal.Keys, string) {
	var lines string
	for n := range strangeKey + 1 {
		lines += keyLine(n)
	}
	keys, _ := seal.ParseKeys([]byte(lines))
	return keys, lines
}()

// encryption is the keys that the operator has given the masters.
type encryption struct {
	lines       []string // only the goroutine of the steps uses them
	hasResealed atomic.Bool
	// usedStrange says that a rotation may have met a sole master whose file ended with strangeKey. The operator keeps that line.
	usedStrange atomic.Bool
}

func (w *world) operatorKeyFile() string { return filepath.Join(w.dir, "all.keys") }

// writeKeyFile gives a master its keys, and returns their file; "" for none. The daemon may be reading it.
func (h *host) writeKeyFile() string {
	lines, path := h.w.encryption.lines, h.dataDir()+".keys"
	if h.w.encryption.usedStrange.Load() {
		lines = append([]string{keyLine(strangeKey)}, lines...)
	}
	if h.wrongKeys != nil {
		lines = h.wrongKeys
	}
	if len(lines) == 0 {
		return ""
	}
	h.w.must(errors.Join(os.WriteFile(path+".new", []byte(strings.Join(lines, "")), 0o600), os.Rename(path+".new", path)))
	return path
}

// handOutKeys gives all masters the same file.
func (w *world) handOutKeys(lines ...string) {
	w.encryption.lines = lines
	for _, h := range w.hosts {
		h.wrongKeys = nil
	}
	w.announce()
}

// useKey makes the last key of the masters' files the active one, and reports whether it is.
func (w *world) useKey() bool {
	time.Sleep(time.Millisecond) // for the reloads
	hasSoleMaster := len(w.addresses.Load().masters) == 1
	stdout, stderr, code := w.operator.exec(nil, w.operator.withMasters("s3", "encryption", "use")...)
	w.journal.note("$ weedd s3 encryption use\n%s%sexit code %d", stdout, stderr, code)
	isInDoubt := code != 0 && hasSoleMaster // a frozen master carries the request out later, with the file that it has then
	if isInDoubt || bytes.Contains(stdout, []byte(allKeys.IDs()[strangeKey].String())) {
		w.encryption.usedStrange.Store(true)
	}
	if code != 0 {
		return false
	}
	w.objects.demandSealing()
	return true
}

// beginSealed turns encryption on in a cluster that was just founded.
func (w *world) beginSealed() {
	w.handOutKeys(keyLine(map[bool]int{true: 0, false: restoredKey}[w.prefix == ""]))
	if !w.useKey() {
		w.fail(checkSealed, "a new cluster does not use its key")
	}
}

func (w *world) addEncryptionKey() {
	if e := &w.encryption; len(e.lines) < mostKeys {
		e.lines = append(e.lines, keyLine(len(e.lines)))
	}
	w.announce()
}

// rotateKey adds a key and uses it, which turns encryption on if it is the first. With an odd pick it goes on to reseal.
func rotateKey(w *world, _ *host, s step) {
	w.addEncryptionKey()
	w.operator.running.Go(func() {
		if w.useKey() && s.pick%2 == 1 {
			w.reseal()
		}
	})
}

func reseal(w *world, _ *host, _ step) { w.operator.running.Go(func() { w.reseal() }) }

func (w *world) reseal() (stderr string, succeeded bool) {
	w.encryption.hasResealed.Store(true)
	stdout, stderr, code := w.operator.exec(nil, w.operator.withMasters("s3", "encryption", "reseal", "--wait", "20s")...)
	w.journal.note("$ weedd s3 encryption reseal\n%s%sexit code %d", stdout, stderr, code)
	return stderr, code == 0
}

// wrongKey gives a master a strange key in place of all, or of the oldest. That stays so until the status complains.
// A master keeps its keys while it runs, so in three of four cases it is restarted.
func wrongKey(w *world, h *host, s step) {
	if lines := w.encryption.lines; len(lines) > 0 {
		h = w.master(h)
		h.wrongKeys = append([]string{keyLine(strangeKey)}, choose(s.pick, nil, lines[1:])...)
		h.reload()
		if h.responsive() && s.pick/2%4 != 3 {
			h.stop()
			h.start()
		}
	}
}

// mendKeys follows the advice for a missing key, which must name one of the operator's.
func (a advice) mendKeys() bool {
	if !slices.ContainsFunc(allKeys.IDs()[:len(a.encryption.lines)], func(id seal.KeyID) bool { return strings.Contains(a.What, "key "+id.String()) }) {
		a.fail(checkAdvice, "the status names no key that the masters were given: %s", describe(a.ViewProblem))
	}
	a.journal.note("hand out the keys to follow: %s", describe(a.ViewProblem))
	a.handOutKeys(a.encryption.lines...)
	return true
}

// mendKeyOfBackup puts back the line of the key that the last backup needs. The operator may have retired it.
func (a advice) mendKeyOfBackup() bool {
	n := slices.IndexFunc(allKeys.IDs(), func(id seal.KeyID) bool { return strings.Contains(a.What, "key "+id.String()) })
	lines := a.encryption.lines
	switch {
	case n < 0:
		a.fail(checkAdvice, "the status names no key that the masters were given: %s", describe(a.ViewProblem))
	case n == strangeKey:
		a.encryption.usedStrange.Store(true)
	case !slices.Contains(lines, keyLine(n)):
		lines = append([]string{keyLine(n)}, lines...)
	}
	a.journal.note("hand out the keys to follow: %s", describe(a.ViewProblem))
	a.handOutKeys(lines...)
	return true
}

// turnOn follows the advice for a store whose masters all have keys.
func (a advice) turnOn() bool {
	a.handOutKeys(a.encryption.lines...)
	a.useKey()
	return true
}

var stampPattern = regexp.MustCompile(`"SealKey":"(\w+)","Salt":"(\w+)"`)

// openedContents remembers the plain content of each sealed one, since the disks are read again and again.
var openedContents sync.Map

// openRecord returns the plain content of an intact record, if what follows its data has the label of a sealed blob.
func openRecord(stored content, data, rest []byte) (_ content, isSealed bool) {
	if plain, ok := openedContents.Load(stored); ok {
		return plain.(content), true
	}
	label := stampPattern.FindSubmatch(rest)
	if label == nil {
		return stored, false
	}
	var stamp seal.Stamp
	var plain bytes.Buffer
	size := seal.PlainSize(int64(len(data)))
	err := errors.Join(stamp.Key.UnmarshalText(label[1]), stamp.Salt.UnmarshalText(label[2]))
	opener, refusal := allKeys.NewOpener(&plain, stamp, size, 0, size)
	if err != nil || refusal != nil { // a fault has hit the label
		return stored, true
	}
	_, err = opener.Write(data)
	if errors.Join(err, opener.Close()) != nil {
		return stored, true
	}
	openedContents.Store(stored, contentOf(plain.Bytes()))
	return contentOf(plain.Bytes()), true
}

// unseal takes from an item all that tells how it is sealed.
func (w *world) unseal(item metadata.Item) metadata.Item {
	if k := item.Key; k != nil {
		all := k.AllAccessKeys()
		for i, a := range all {
			if a.Sealed != "" {
				secret, err := allKeys.OpenSecret(a.Sealed, a.ID)
				w.must(err)
				all[i].Secret, all[i].Sealed = secret, ""
			}
		}
		*k = k.WithFirst(all[0])
		copy(k.Further, all[1:])
	}
	if o := item.Object; o != nil {
		o.Sealed = false
		for i := range o.Parts {
			o.Parts[i].Content, o.Parts[i].Sealed = 0, false
		}
	}
	item.Blobs = nil
	return item
}

// demandSealing notes that encryption is on.
func (m *objects) demandSealing() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isSealing = true
}

// noteFirstBlobLocked notes whether the beginning of a body may ever be on a disk as it is. The parts of an upload were sent
// before its ETag is known, and among the shortest bodies two might have one checksum.
func (m *objects) noteFirstBlobLocked(etag string, data []byte) {
	first := contentOf(data[:min(len(data), m.blobSize)])
	if _, isKnown := m.mustBeSealed[first]; !isKnown {
		m.mustBeSealed[first] = m.isSealing && !strings.Contains(etag, "-") && len(data) > 16
	}
}

// checkNothingIsPlain reads all logs, with their deleted records. Masters that have lost their state, or were rolled back,
// may not know that encryption was on.
func (w *world) checkNothingIsPlain() {
	if len(w.encryption.lines) == 0 || w.chapter.ever&(stateLost|restored) != 0 { // limits 2 and 3
		return
	}
	m := w.objects
	m.mu.Lock()
	mustBeSealed := maps.Clone(m.mustBeSealed) // volumeFiles waits for clients, which need the lock
	m.mu.Unlock()
	for _, h := range w.present() {
		for _, d := range h.disks {
			files, all := volumeFiles(d)
			for _, name := range all {
				if !volume.IsReserved(collectionOf(name)) || !holdsRecords(name) {
					continue
				}
				if slices.ContainsFunc(parseLog(files[name]), func(r record) bool { return !r.isSealed && mustBeSealed[r.content] }) {
					w.fail(checkSealed, "%s:%s%s has plain bytes that were sent after encryption was turned on", h, d.path, name)
				}
			}
		}
	}
}

// resealAll moves a whole cluster to its last key, which must change nothing else. It reports whether there was room for that.
func (w *world) resealAll() bool {
	if len(w.encryption.lines) == 0 {
		return false
	}
	w.handOutKeys(w.encryption.lines...)
	if !w.useKey() {
		w.fail(checkSealed, "the cluster is whole, and does not use its last key")
	}
	before := w.versions()
	stderr, succeeded := w.reseal()
	if !succeeded && !(w.shape.mayLackRoom() && strings.Contains(stderr, "no room")) {
		w.fail(checkSealed, "the cluster is whole, and cannot be resealed: %s", stderr)
	}
	for name, after := range w.versions() { // a lifecycle rule may have deleted some
		if old, ok := before[name]; ok && !reflect.DeepEqual(old, after) {
			w.fail(checkSealed, "resealing has changed %s from\n%+v to\n%+v", name, old, after)
		}
	}
	return succeeded
}

// versions returns the versions and the keys by their names, without how they are sealed.
func (w *world) versions() map[string]any {
	all, bucket := map[string]any{}, ""
	for _, item := range w.exportAll() {
		item = w.unseal(item)
		switch {
		case item.Key != nil:
			all["key "+item.Key.Name] = *item.Key
		case item.Bucket != nil:
			bucket = item.Bucket.Name
		case item.Object != nil:
			item.Object.Replaced = time.Time{} // a lifecycle rule may add a delete marker
			all[fmt.Sprint(bucket, "/", item.Object.Key, " ", item.Object.Version)] = *item.Object
		}
	}
	return all
}

// retireKeys takes all but the last key from the masters' files, after resealAll. The store must need no other.
func (w *world) retireKeys() {
	last := len(w.encryption.lines) - 1
	w.await("the store was resealed, and has plain bytes or needs older keys", func() (err error) {
		w.readRows(w.masters()[0], func(rows metagroup.Snapshot) error {
			answer, failure := metadata.Ask(rows, metadata.Query{Caller: metadata.Caller{Admin: true}, Summary: new(struct{})})
			if s := answer.Summary; failure == nil && (s.PlainBytes() != 0 || !slices.Equal(s.NeededKeys(), allKeys.IDs()[last:last+1])) {
				err = fmt.Errorf("%+v", s)
			}
			return failure
		})
		return err
	})
	w.encryption.usedStrange.Store(false)
	w.handOutKeys(w.encryption.lines[last])
}
