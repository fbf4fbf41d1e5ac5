package s3import

import (
	"cmp"
	"slices"
	"sync"

	"weedd/daemon/s3/metadata"
)

// Kind says what is the matter with a version.
type Kind string

// Versions of these kinds are left out for good; see Counts.Left.
const (
	Unstorable  Kind = "unstorable"
	CustomerKey Kind = "customer-key"
	Archived    Kind = "archived"
	Kept        Kind = "kept"
)

// Versions of these kinds need another pass; see Counts.Unsettled.
const (
	Changed     Kind = "changed"
	Failed      Kind = "failed"
	Unlisted    Kind = "unlisted"
	SourceEmpty Kind = "source-empty"
	MassRemoval Kind = "mass-removal"
)

// Versions of these kinds come, with a difference.
const (
	OtherClass      Kind = "other-class"
	Decrypted       Kind = "decrypted"
	OpaqueETag      Kind = "opaque-etag"
	EncodedMetadata Kind = "encoded-metadata"
	OtherLatest     Kind = "other-latest"
	OtherParts      Kind = "other-parts"
	OtherETag       Kind = "other-etag"
	DisguisedETag   Kind = "disguised-etag"
	OtherChecksum   Kind = "other-checksum"
	OtherHeaders    Kind = "other-headers"
)

// These are about keys that the operator has named.
const (
	NotFound    Kind = "not-found"
	OnlyCurrent Kind = "only-current"
)

// These are found by comparisons. The last two are the differences of a Check, and only Import.Found gets them.
const (
	Absent    Kind = "absent"
	Missing   Kind = "missing"
	Different Kind = "different"
)

// isOfCopying reports whether findings of this kind arise only while a version's bytes are copied. Later passes do not
// copy it again, so such findings are kept and added up instead of replaced.
func (k Kind) isOfCopying() bool {
	return k == OtherParts || k == OtherETag || k == DisguisedETag || k == OtherChecksum || k == OtherHeaders
}

// counts returns what n findings add to the counts.
func (k Kind) counts(n int64) Counts {
	switch k {
	case Unstorable, CustomerKey, Archived, Kept:
		return Counts{Left: n}
	case Changed, Failed, Unlisted, SourceEmpty, MassRemoval:
		return Counts{Unsettled: n}
	}
	return Counts{}
}

// IsProblem reports whether versions of the kind are left out, or need another pass.
func (k Kind) IsProblem() bool {
	c := k.counts(1)
	return c.Left > 0 || c.Unsettled > 0
}

const refusesSSE = "Uploads that ask for SSE-S3 get 501 until encryption is on."

var explanations = map[Kind]string{
	Unstorable: "These do not come, because they are beyond a limit of weedd. " +
		"An older version may show in their place.",
	CustomerKey: "These do not come, because their encryption key (SSE-C) is missing. " +
		"Before the finish, give it with --customer-key BUCKET=FILE; after it, copy them with a client of S3. " +
		"An older version may show in their place.",
	Archived: "These do not come, because they are in an archive. Restore them at the source, and import again.",
	Kept:     "These stay as they are, because an import only adds to a bucket that was restored or recovered.",

	Changed: "These changed while they were read. The next pass brings them.",
	Failed:  "These could not be read from the source. The next pass tries again.",
	Unlisted: "The source has these, but its listing left them out. weedd keeps its copies, but may lack others. " +
		"If --keys has brought them, give it in every run.",
	SourceEmpty: "The source lists nothing, and may have lost its bucket, so nothing was removed.",
	MassRemoval: "The source has lost most of the bucket, so these may be the only copies, and were not removed. " +
		"To remove them, name the bucket after the URL, and add --allow-mass-removal. " +
		"To keep them, stop the writers, repeat the import, and then use --finish --as-is.",

	OtherClass: "These have another storage class or tier at the source, and become STANDARD. " +
		"Those in an archive must be restored there first.",
	Decrypted: "The source encrypts these, but weedd stores them unencrypted. " + refusesSSE +
		" Turn it on before the import; see weedd s3 encryption --help.",
	OpaqueETag: "These have SSE-KMS, so their ETags are not their MD5s. weedd does not tell clients of SSE-KMS, " +
		"so some, such as s3cmd, take them for damaged. If yours do, upload them again after the finish.",
	EncodedMetadata: "These have user metadata that is not ASCII. " +
		"weedd returns it encoded by RFC 2047, as Amazon does.",
	OtherLatest: "The source serves these as current, although it lists a newer version. " +
		"weedd serves the newer one. Write them again at the source.",
	OtherParts: "These keep their ETags, but get other parts and lose a checksum of parts. " +
		"Each was read twice to verify it.",
	OtherETag: "These came as the source returned them twice, but their ETags are not their MD5s. " +
		"They may be damaged at the source.",
	DisguisedETag: "These are encrypted with a key of their application, and get another ETag, " +
		"since theirs is their MD5 or they come in other parts. Give --customer-key in every run.",
	OtherChecksum: "These come without their checksum, because it does not follow from their bytes.",
	OtherHeaders:  "These have headers that weedd does not keep, or returns in another spelling.",

	NotFound:    "--keys names these, but the source does not have them.",
	OnlyCurrent: "--keys names these, and no listing shows them. So only their current versions come.",
	Absent: "The source has these with a time before the finish, and weedd lacks them. " +
		"Unless clients have deleted them since, copy them with a client of S3.",
}

// afterFinish replaces the explanations that advise another pass.
var afterFinish = map[Kind]string{
	Archived: "These have not come, because they are in an archive. " +
		"Restore them at the source, and copy them with a client of S3.",
	Changed: "These changed while they were read. Copy them with a client of S3.",
	Failed:  "These could not be read from the source. If it can read them again, copy them with a client of S3.",
	MassRemoval: "The source had lost these, and weedd has kept them. " +
		"If you do not want them, delete them with a client of S3.",
}

// Explain returns what a kind of its findings means for the operator.
func (b *Bucket) Explain(k Kind) string {
	if b.State == Finished {
		return cmp.Or(afterFinish[k], explanations[k])
	}
	return explanations[k]
}

// Finding is a version that does not come, has not come yet, or differs.
type Finding struct {
	Kind    Kind   `json:"kind"`
	Key     string `json:"key"`
	Version string `json:"version,omitempty"` // the source's id
	Detail  string `json:"detail,omitempty"`
}

const maxExamples = 10

// Findings are those of one kind.
type Findings struct {
	Kind     Kind      `json:"kind"`
	Count    int64     `json:"count"`
	Examples []Finding `json:"examples"` // the first few
}

// Counts say how far passes have got.
type Counts struct {
	// What the source has listed. Versions do not include the markers.
	Versions int64 `json:"versions"`
	Markers  int64 `json:"delete_markers"`
	Bytes    int64 `json:"bytes"`

	Copied       int64 `json:"copied"`       // versions and markers
	CopiedBytes  int64 `json:"copied_bytes"` // grows during a transfer, and shrinks if that fails
	Removed      int64 `json:"removed"`
	RemovedBytes int64 `json:"removed_bytes"`
	Updated      int64 `json:"updated"` // in their tags or locks

	// Versions that the source does not list, and that stay because they may be the only copies.
	Spared      int64 `json:"-"`
	SparedBytes int64 `json:"-"`

	Left      int64 `json:"left"`      // no pass can bring them
	Unsettled int64 `json:"unsettled"` // another pass is needed
}

func (c *Counts) add(more Counts) {
	c.Versions += more.Versions
	c.Markers += more.Markers
	c.Bytes += more.Bytes
	c.Copied += more.Copied
	c.CopiedBytes += more.CopiedBytes
	c.Removed += more.Removed
	c.RemovedBytes += more.RemovedBytes
	c.Spared += more.Spared
	c.SparedBytes += more.SparedBytes
	c.Updated += more.Updated
	c.Left += more.Left
	c.Unsettled += more.Unsettled
}

// Progress adds up the counts of passes while they run. Safe for concurrent use.
type Progress struct {
	mu     sync.Mutex
	counts Counts
}

// Counts returns the sums so far.
func (p *Progress) Counts() Counts {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts
}

func (p *Progress) add(more Counts) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts.add(more)
}

// tally collects the result of a pass. Safe for concurrent use.
type tally struct {
	shared *Progress     // may be nil
	tell   func(Finding) // may be nil

	mu     sync.Mutex
	result Result
}

func (t *tally) count(more Counts) {
	if t.shared != nil {
		t.shared.add(more)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.add(more)
}

func (t *tally) note(kind Kind, o *metadata.Object, detail string) { t.noteMany(kind, 1, o, detail) }

// noteMany notes n versions of one kind, with o as their only example.
func (t *tally) noteMany(kind Kind, n int64, o *metadata.Object, detail string) {
	t.count(kind.counts(n))
	example := Finding{Kind: kind, Key: o.Key, Version: o.SourceID, Detail: detail}
	t.mu.Lock()
	defer t.mu.Unlock()
	byKind := func(f Findings, k Kind) int { return cmp.Compare(f.Kind, k) }
	i, found := slices.BinarySearchFunc(t.result.Findings, kind, byKind)
	if !found {
		t.result.Findings = slices.Insert(t.result.Findings, i, Findings{Kind: kind})
	}
	ofKind := &t.result.Findings[i]
	ofKind.Count += n
	if len(ofKind.Examples) < maxExamples {
		ofKind.Examples = append(ofKind.Examples, example)
	}
	if t.tell != nil {
		t.tell(example)
	}
}

func (t *tally) counts() Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.result.Counts
}

// findings returns a copy of those so far.
func (t *tally) findings() []Findings {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.result.Findings)
}

func (t *tally) noteLock(l metadata.Lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.result.Locks.note(l)
}
