package s3import

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"weedd/daemon/cli/admin"
	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
	"weedd/daemon/s3/targets/s3client"
	"weedd/volume"
)

// Import brings buckets of one source. Its methods are called one at a time.
type Import struct {
	Server       s3client.Options // without a bucket
	Store        admincall.Client
	Names        []string                       // of the buckets; none for all
	Parallel     int                            // as in Pass
	Found        func(bucket string, f Finding) // may be nil
	Keys         map[string][]string            // by bucket, as in Pass
	CustomerKeys map[string][]*customerkey.Key  // by bucket; Server must use TLS
	RegionFrom   string                         // what has named the region of Server, such as AWS_REGION
	// AllowsMassRemoval lets the first whole pass of each bucket remove most of it.
	AllowsMassRemoval bool
	// CommandLine returns a command of weedd for this cluster, for advice.
	CommandLine func(words ...string) string

	Progress *Progress // must be set before a pass or Abort

	Buckets []*Bucket // sorted by name

	isImported    map[string]bool // by bucket, also the finished ones
	isMinIO       bool
	activeKey     seal.KeyID
	keepsNoRecord bool // a master is too old for that
}

// Select adds the buckets of this run to m.Buckets. These are the buckets in m.Names. Without names, they are all
// buckets of the source, and all unfinished ones that weedd has from that source.
func (m *Import) Select(ctx context.Context) error {
	created, err := m.listSource(ctx)
	if err != nil {
		return err
	}
	answer, err := m.Store.Ask(ctx, metadata.Query{Summary: &struct{}{}})
	if err != nil {
		return err
	}
	m.activeKey = answer.Summary.ActiveKey
	return m.add(ctx, created)
}

// IsMinIO reports whether Select has found the source to be a MinIO.
func (m *Import) IsMinIO() bool { return m.isMinIO }

// SelectBegun is like Select, but does not ask the source. A named bucket that weedd lacks is left alone.
func (m *Import) SelectBegun(ctx context.Context) error {
	err := m.add(ctx, nil)
	for _, b := range m.Buckets {
		if b.State == New {
			b.leaveAlone("weedd has no such bucket")
		}
	}
	return err
}

// listSource returns when each bucket of the source was created. It also sets isMinIO.
func (m *Import) listSource(ctx context.Context) (map[string]time.Time, error) {
	o := m.Server
	o.VirtualHost = false // only a bucket has a host name of its own
	server, err := OpenSource(o)
	if err != nil {
		return nil, err
	}
	defer server.Close()
	var list struct {
		XMLName xml.Name `xml:"ListAllMyBucketsResult"`
		Owner   string   `xml:"Owner>DisplayName"`
		Buckets []struct {
			Name         string
			CreationDate time.Time
		} `xml:"Buckets>Bucket"`
	}
	switch err := server.Get(ctx, "", nil, &list); {
	case s3client.HasCode(err, "AccessDenied") && len(m.Names) > 0: // the named buckets need no list
	case s3client.HasCode(err, "AccessDenied"):
		return nil, fmt.Errorf("the credentials are wrong, or may not list the buckets of the source; "+
			"if so, name the buckets after the URL (%w)", err)
	case err != nil:
		return nil, fmt.Errorf("list the buckets of the source: %w", m.explainRegion(server.Explain(err)))
	}
	m.isMinIO = list.Owner == "minio" // the header Server does not tell, since a proxy replaces it
	created := map[string]time.Time{}
	for _, b := range list.Buckets {
		created[b.Name] = b.CreationDate
	}
	return created, nil
}

// add inserts the chosen buckets that m.Buckets lacks, renews the time of creation of the others, and sets isImported.
// created says when each bucket of the source was created. It is nil if the source was not asked.
func (m *Import) add(ctx context.Context, created map[string]time.Time) error {
	stored, err := m.listStore(ctx)
	if err != nil {
		return err
	}
	byName := func(b *Bucket, name string) int { return strings.Compare(b.Name, name) }
	for _, name := range m.chosenNames(created, stored) {
		i, known := slices.BinarySearchFunc(m.Buckets, name, byName)
		if !known {
			m.Buckets = slices.Insert(m.Buckets, i, newBucket(name, created[name], stored[name], m.Server.Endpoint))
		}
		m.Buckets[i].created = created[name]
	}
	m.isImported = map[string]bool{}
	for name, b := range stored {
		m.isImported[name] = b.Import.Source == m.Server.Endpoint
	}
	return nil
}

// chosenNames returns m.Names, or else the source's buckets and the unfinished ones from there. A name may come twice.
func (m *Import) chosenNames(atSource map[string]time.Time, stored map[string]*metadata.Bucket) (names []string) {
	if len(m.Names) > 0 {
		return m.Names
	}
	for name := range atSource {
		names = append(names, name)
	}
	for name, b := range stored {
		if b.Import.IsOpen() && b.Import.Source == m.Server.Endpoint {
			names = append(names, name)
		}
	}
	return names
}

func (m *Import) listStore(ctx context.Context) (map[string]*metadata.Bucket, error) {
	stored := map[string]*metadata.Bucket{}
	for page, more := (metadata.Page{Limit: metadata.MaxPage}), true; more; {
		answer, err := m.Store.Ask(ctx, metadata.Query{ListBuckets: &page})
		if err != nil {
			return nil, err
		}
		for _, b := range answer.Buckets {
			stored[b.Name], page.After = &b, b.Name
		}
		more = answer.More
	}
	return stored, nil
}

// Pending returns the buckets that the import may still change.
func (m *Import) Pending() []*Bucket {
	isPast := func(b *Bucket) bool { return b.State != New && b.State != Importing }
	return slices.DeleteFunc(slices.Clone(m.Buckets), isPast)
}

// each calls do for each pending bucket. The failure of one bucket is noted in that bucket, and the others go on.
// Only an interruption, or the lack of a master, ends the loop with an error.
func (m *Import) each(ctx context.Context, do func(*Bucket) error) error {
	for _, b := range m.Pending() {
		err := do(b)
		b.Error = "" // only the latest step counts
		b.isLost = b.State == Importing && volume.IsAny(err, errNoBucket, errCreatedAnew, errMayBeAnew)
		switch {
		case err == nil:
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, admin.ErrNoMaster):
			return err
		case isOvertaken(err):
			b.leaveAlone(reason(err))
		default:
			b.Error = m.explainFailure(b, err)
		}
	}
	return nil
}

// isOvertaken reports whether another run has created, finished or deleted the bucket.
func isOvertaken(err error) bool {
	code := s3error.CodeOf(err)
	return code == s3error.BucketAlreadyExists || code == s3error.NoSuchImport || code == s3error.NoSuchBucket
}

func (m *Import) explainFailure(b *Bucket, err error) string {
	switch {
	case errors.Is(err, errCreatedAnew):
		return fmt.Sprintf("%v; %s", errCreatedAnew, m.howToEnd(b))
	case errors.Is(err, errMayBeAnew):
		return fmt.Sprintf("%v %s", errMayBeAnew, m.howToEnd(b))
	case b.isLost:
		return fmt.Sprintf("%v any more; %s", errNoBucket, m.howToEnd(b))
	}
	return reason(m.explainRegion(err))
}

// howToEnd is the advice for a bucket that the source has lost.
func (m *Import) howToEnd(b *Bucket) string {
	keep, abort := m.commandFor(b, "--finish", "--as-is"), m.commandFor(b, "--abort")
	return fmt.Sprintf("keep the copy with: %s; or delete it with: %s", keep, abort)
}

// commandFor returns a command that concerns only one bucket.
func (m *Import) commandFor(b *Bucket, flags ...string) string {
	return m.CommandLine(append([]string{"s3", "import", m.Server.Endpoint, b.Name}, flags...)...)
}

// explainRegion adds advice to an error by which the source refuses the region. It returns any other error as it is.
func (m *Import) explainRegion(err error) error {
	refusal, region := refusalOf(err), m.Server.Signer.Region
	isAboutRegion := refusal.Code == "AuthorizationHeaderMalformed" || refusal.Code == "InvalidRegion"
	if region == "" || !isAboutRegion {
		return err
	}
	right := cmp.Or(refusal.Region, "us-east-1")
	return fmt.Errorf("the source refuses the region %q, which %s names; use --region %s (%w)",
		region, m.RegionFrom, right, refusal)
}

// Round says what kind of pass each bucket gets.
type Round int

// The rounds.
const (
	Survey Round = iota // counts what there is to copy
	DryRun              // also looks at each version
	Copy
	lastRound // also compares the tags and the lock of each version
)

func (r Round) onlyCounts() bool { return r == Survey || r == DryRun }
func (r Round) isThorough() bool { return r == DryRun || r == lastRound }

// Run reads the settings of each pending bucket, and makes a pass. It returns the sums of these passes.
func (m *Import) Run(ctx context.Context, round Round) (sum Counts, _ error) {
	err := m.each(ctx, func(b *Bucket) error {
		counts, err := m.pass(ctx, b, round)
		sum.add(counts)
		return err
	})
	return sum, err
}

func (m *Import) pass(ctx context.Context, b *Bucket, round Round) (Counts, error) {
	source, err := m.openSource(ctx, b)
	if err != nil {
		return Counts{}, err
	}
	defer source.Close()
	s, err := m.bringSettings(ctx, b, source, round)
	if err != nil {
		return Counts{}, err
	}
	p := m.newPass(ctx, b, source, s, round)
	if err := m.guardRemovals(ctx, b, &p); err != nil {
		return Counts{}, err
	}
	if round.onlyCounts() {
		return m.runCounting(ctx, b, p, round)
	}
	return m.runRecorded(ctx, b, p, round)
}

// bringSettings reads the settings of the source's bucket, notes them in b, and prepares weedd's bucket.
func (m *Import) bringSettings(ctx context.Context, b *Bucket, source *Source, round Round) (*settings, error) {
	s := &settings{Name: b.Name, ActiveKey: m.activeKey, isMinIO: m.isMinIO}
	if err := s.read(ctx, source, m.Server); err != nil {
		return nil, err
	}
	b.Settings, b.Notes, b.IsLocked = s.topics, s.notes, s.Lock != nil
	b.VisitorLosses, b.TestsTLS = s.visitorLosses(), miniopolicy.TestsTLS(s.Policy)
	if err := Repeat(ctx, func() error { return m.prepare(ctx, b, source, s, round) }); err != nil {
		return nil, err
	}
	b.Notes = append(b.Notes, s.markNotes(b.stored)...)
	return s, nil
}

// newPass returns a pass over one bucket, for a round. It has no guard against mass removals yet; see guardRemovals.
func (m *Import) newPass(ctx context.Context, b *Bucket, source *Source, s *settings, round Round) Pass {
	return Pass{
		Source:       source,
		Store:        m.Store,
		Bucket:       b.stored,
		Versioned:    s.Versioning != metadata.Unversioned,
		Locked:       s.Lock != nil,
		StoresPlain:  m.activeKey.IsZero(),
		CountOnly:    round.onlyCounts(),
		Thorough:     round.isThorough(),
		Parallel:     m.Parallel,
		Progress:     m.Progress,
		Keys:         m.keysOf(b),
		Found:        m.tellerOf(b),
		CheckDrained: func() error { return m.checkDrained(ctx, b) },
		BeforeRemoval: func() error { // the bucket may have been lost during the pass
			if err := m.readDate(ctx, b); err != nil {
				return err
			}
			return b.checkSame(ctx, source)
		},
	}
}

func (m *Import) runCounting(ctx context.Context, b *Bucket, p Pass, round Round) (Counts, error) {
	result, err := p.Run(ctx)
	b.record(result, round, err == nil)
	if err != nil {
		return result.Counts, err
	}
	return result.Counts, m.saveCount(ctx, b, result.Copied)
}

// openSource opens the source's bucket. The caller must close it.
func (m *Import) openSource(ctx context.Context, b *Bucket) (*Source, error) {
	o := m.Server
	o.Bucket = b.Name
	source, err := OpenSource(o)
	if err != nil {
		return nil, err
	}
	source.customerKeys = m.CustomerKeys[b.Name]
	if err := source.identify(ctx, b.Finished); err != nil {
		source.Close()
		return nil, err
	}
	return source, nil
}

// tellerOf returns Found for one bucket, or nil.
func (m *Import) tellerOf(b *Bucket) func(Finding) {
	if m.Found == nil {
		return nil
	}
	return func(f Finding) { m.Found(b.Name, f) }
}

// prepare makes weedd's bucket ready for a pass: it opens or creates the bucket, checks that the source still has the
// one that was copied, and applies the settings. A round that only counts creates and applies nothing.
func (m *Import) prepare(ctx context.Context, b *Bucket, source *Source, s *settings, round Round) (err error) {
	switch {
	case b.State == Importing:
		err = m.open(ctx, b)
	case !round.onlyCounts():
		b.stored, err = s.begin(ctx, m.Store, m.Server.Endpoint, b.created)
	}
	if err != nil || b.stored == nil { // it stays nil if the bucket is new, and the round only counts
		return err
	}
	b.State = Importing
	if err := b.checkSame(ctx, source); err != nil {
		return err
	}
	hasLostVersioning := b.stored.Versioning != metadata.Unversioned && s.Versioning == metadata.Unversioned
	hasLostLock := b.stored.Lock != nil && s.Lock == nil
	if hasLostVersioning || hasLostLock { // S3 lets no bucket give up either
		return errors.New("the source's bucket has lost its versioning or its object lock, " +
			"so it must be another one; " + m.howToEnd(b))
	}
	if round.onlyCounts() {
		return nil
	}
	return m.configure(ctx, b, s)
}

// configure gives weedd's bucket the source's settings, unless it has them already.
func (m *Import) configure(ctx context.Context, b *Bucket, s *settings) error {
	change, differs := s.updateOf(&b.stored.Bucket)
	// weedd respells a policy that names missing keys, so such a policy differs even after it was applied.
	wasAppliedByThisRun := b.applied != nil && b.applied.HasSettingsOf(&s.Bucket)
	if !differs || wasAppliedByThisRun {
		return nil
	}
	if err := b.stored.Configure(ctx, change); err != nil {
		return err
	}
	b.applied = &s.Bucket
	return m.open(ctx, b)
}

// open reads weedd's bucket anew into b.stored. It fails unless that bucket is still being imported from this source.
func (m *Import) open(ctx context.Context, b *Bucket) error {
	stored, err := m.Store.OpenBucket(ctx, b.Name)
	if err != nil {
		return err
	}
	if !stored.Import.IsOpen() || stored.Import.Source != m.Server.Endpoint {
		return s3error.New(s3error.NoSuchImport, "another command has ended its import meanwhile")
	}
	b.stored = stored
	return nil
}

// Notes returns what concerns all buckets.
func (m *Import) Notes() []Note {
	notes := []Note{
		notice("owners", "The buckets get no owner. "+
			"A key needs a policy, or a right: weedd s3 key set NAME --write BUCKET"),
	}
	if m.keepsNoRecord {
		notes = append(notes, notice("earlier runs", "A master has weedd 0.5.0, "+
			"so later reports will lack what this run has found. Keep this one."))
	}
	if m.isMinIO {
		return append(notes,
			routine("later buckets", "In a bucket that a client creates here, an ACL can make an upload public, "+
				"unless you set s3.like_minio."),
			routine("server", "MinIO's own settings are not read. For MINIO_DOMAIN, set s3.domains."),
			notice("hidden keys", "MinIO lists no key below p/ while p is an object, "+
				"or was one in a bucket with versioning. Such keys come only with --keys FILE, "+
				"and IMPORT.md has a command that finds them on a drive of MinIO."),
			routine("hidden keys", "The check \"count\" finds them only once MinIO has counted them, "+
				"which can take days, and with several drives may never happen; see limit 24 in LIMITS.md."),
		)
	}
	return append(notes,
		notice("objects", "The ACLs of objects are not read. "+
			"All objects become private, unless a policy says otherwise."),
		notice("server", "Keys, their rights, quotas and all else that the source keeps outside S3 are not read."),
	)
}

// LastPass estimates how long --finish takes for its quiet time and its passes, if little is left to copy. It returns
// 0, for unknown, unless each pending bucket has had a dry run, or was copied to its end.
func (m *Import) LastPass() time.Duration {
	total, pending := quietTime, m.Pending()
	if len(pending) == 0 || slices.ContainsFunc(pending, func(b *Bucket) bool { return !b.isMeasured }) {
		return 0
	}
	for _, b := range pending {
		total += b.lastPass
	}
	return total.Round(time.Second)
}
