package s3import

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// comparison checks one bucket by other means than a pass uses, so that a fault of a pass cannot hide itself. It
// changes nothing.
type comparison struct {
	*Import
	source *Source
	bucket *admincall.ImportedBucket
	tell   func(Finding) // may be nil

	countedAt  time.Time // by MinIO; may be zero
	hasLeftOut bool      // the last pass has reported versions that cannot come
	hasSpared  bool      // it has kept versions that the source had lost
}

// Prove checks the pending buckets after Settle. It saves the problems that it finds, for a later finish without the
// source.
func (m *Import) Prove(ctx context.Context) (checks []Check, _ error) {
	usage := m.askUsage(ctx)
	err := m.each(ctx, func(b *Bucket) error {
		found, err := m.compare(ctx, b, usage)
		checks = append(checks, found...)
		if err != nil {
			return err
		}
		return m.saveProblems(ctx, b, found)
	})
	return checks, cmp.Or(err, m.checkNoneFailed())
}

// Compare checks all buckets, also the finished ones. It changes no object or setting. It saves what it finds about
// an unfinished bucket in that bucket's record.
func (m *Import) Compare(ctx context.Context) (checks []Check, _ error) {
	for _, b := range m.Buckets {
		b.reconsiderForComparison()
	}
	if err := m.Recall(ctx); err != nil {
		return nil, err
	}
	if _, err := m.Run(ctx, DryRun); err != nil {
		return nil, err
	}
	usage := m.askUsage(ctx)
	for _, b := range m.Buckets {
		found, err := m.compareAfterDryRun(ctx, b, usage)
		checks = append(checks, found...)
		if err != nil {
			return checks, err
		}
	}
	return checks, nil
}

// compareAfterDryRun returns all checks that Compare makes of one bucket: the verdict on its dry run, and the checks of
// compare. It saves their problems in the record of an unfinished bucket. It notes a failure in b.Error, and returns an
// error only if the run was interrupted.
func (m *Import) compareAfterDryRun(ctx context.Context, b *Bucket, usage *usage) (checks []Check, _ error) {
	if b.State != Finished { // a finished bucket has had no dry run
		checks = append(checks, b.checkPass())
	}
	if b.State == New || b.Error != "" {
		return checks, nil
	}
	found, err := m.compare(ctx, b, usage)
	checks = append(checks, found...)
	if ctx.Err() != nil {
		return checks, ctx.Err()
	}
	// Clients may have deleted the objects that a finished bucket lacks. But if the earlier runs had a problem, those
	// objects may never have come, so that problem is reported too.
	earlierRuns := b.checkEarlierRuns()
	if b.Count(Absent) > 0 && earlierRuns.IsProblem() {
		checks = append(checks, earlierRuns)
	}
	isImportingWithRecord := b.State == Importing && b.saved != ""
	if err == nil && isImportingWithRecord {
		err = m.saveProblems(ctx, b, checks)
	}
	if err != nil {
		b.Error = reason(m.explainRegion(err))
	}
	return checks, nil
}

// reconsiderForComparison adapts a bucket that an import would leave alone. A bucket that no import has created gets a
// reason that fits --compare. A bucket that was finished from another address is compared like any finished one.
func (b *Bucket) reconsiderForComparison() {
	if b.isForeign {
		b.Error = "weedd's bucket was not imported, or was restored since, so it cannot be compared"
	} else if !b.finishedElsewhere.IsZero() { // weedd may have taken over the old server's address
		b.State, b.Finished, b.Error = Finished, b.finishedElsewhere, ""
	}
}

// checkPass turns the counts of the bucket's dry run into the check "versions". That holds if the dry run has found no
// version to change, none that cannot come, and none that needs another pass.
func (b *Bucket) checkPass() Check {
	c := Check{Name: "versions", Bucket: b.Name, Outcome: Differs}
	switch differing := b.Changes() + b.Left + b.Unsettled; {
	case b.Error != "":
		c.Outcome, c.Failed, c.Detail = NotRun, true, "the bucket has failed"
	case b.State == New:
		c.Detail = "weedd lacks this bucket"
	case differing > 0:
		c.Detail = "weedd differs from the source's listing in " + volume.Count(differing, "version")
	default:
		c.Outcome, c.Detail = Held, volume.Count(b.Versions+b.Markers, "version")+", with tags and locks"
	}
	return c
}

// compare opens one bucket on both sides, and makes the checks that are independent of a pass. For a finished bucket it
// also fills in what the report says about it. usage is MinIO's count, or nil.
func (m *Import) compare(ctx context.Context, b *Bucket, usage *usage) ([]Check, error) {
	source, err := m.openSource(ctx, b)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	bucket, err := fetch(ctx, func() (*admincall.ImportedBucket, error) { return m.Store.OpenBucket(ctx, b.Name) })
	if err != nil {
		return nil, err
	}
	if b.State == Finished {
		b.takeUsage(bucket.Usage)
		if m.isMinIO && !bucket.LikeMinIO {
			b.Notes = append(b.Notes, UnmarkedNote(b.Name))
		}
	}
	c := &comparison{
		Import:     m,
		source:     source,
		bucket:     bucket,
		tell:       m.tellerOf(b),
		hasLeftOut: b.Left > 0,
		hasSpared:  b.Count(MassRemoval) > 0,
	}
	if usage != nil {
		c.countedAt = usage.LastUpdate
	}
	return c.checkAll(ctx, b, usage)
}

// checkAll makes the checks of one bucket: by a second listing, by MinIO's own count, and by downloads of samples. It
// adds the findings of the listing to b. It fails with errKeysForgotten if an earlier run had customer keys (SSE-C) for
// an unfinished bucket, and this run leaves versions out because it has none.
func (c *comparison) checkAll(ctx context.Context, b *Bucket, usage *usage) ([]Check, error) {
	secondListing := c.checkListing(ctx)
	checks := secondListing.results()
	b.Findings = append(b.Findings, secondListing.tally.result.Findings...)
	storedCount, samples, err := c.readStored(ctx)
	if err != nil {
		return checks, fmt.Errorf("list weedd's bucket: %w", err)
	}
	lacksEarlierKeys := storedCount.hasCustomerKeys && len(c.source.customerKeys) == 0
	keysWouldBringMore := b.Count(CustomerKey) > 0 && c.bucket.Import.IsOpen()
	if lacksEarlierKeys && keysWouldBringMore {
		return checks, errKeysForgotten
	}
	// MinIO's count is to reveal hidden keys, so it is compared with all that the import knows of: what it has stored
	// or left out, or what the source lists, if that is more.
	knownCount := storedCount
	knownCount.keys = max(storedCount.keys+b.Left, secondListing.listed.keys)
	knownCount.versions = max(storedCount.versions+b.Left, secondListing.listed.versions)
	checks = append(checks, usage.check(b, knownCount))
	return append(checks, c.checkSamples(ctx, samples)), nil
}

// isOfClient reports whether a client has written weedd's version after the finish.
func (c *comparison) isOfClient(o *metadata.Object) bool {
	if c.bucket.Import.IsOpen() {
		return false
	}
	finished := c.bucket.Import.Finished.Truncate(time.Second)
	return !o.Modified.Before(finished)
}

// readStored counts the versions that the import has brought, and chooses samples among them.
func (c *comparison) readStored(ctx context.Context) (count census, chosen samples, _ error) {
	count, chosen = census{until: c.countedAt}, samples{}
	err := walkStored(ctx, c.bucket, func(o *metadata.Object) {
		if !c.isOfClient(o) {
			count.add(o.Key, o.Modified)
			count.hasCustomerKeys = count.hasCustomerKeys || o.NeedsCustomerKey()
			chosen.offer(o)
		}
	})
	return count, chosen, err
}

// walkStored visits all versions and delete markers of weedd's bucket.
func walkStored(ctx context.Context, b *admincall.ImportedBucket, visit func(*metadata.Object)) error {
	var last *metadata.Object
	for more := true; more; {
		var page []metadata.Object
		err := Repeat(ctx, func() (err error) {
			page, more, err = b.List(ctx, last)
			return err
		})
		if err != nil {
			return err
		}
		for i := range page {
			last = &page[i]
			visit(last)
		}
	}
	return nil
}
