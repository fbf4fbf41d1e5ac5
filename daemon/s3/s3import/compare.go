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
// an unfinished bucket in that bucket's record, if it has one.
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
		if b.State != Finished { // a finished bucket has had no dry run
			checks = append(checks, b.checkPass())
		}
		if b.State == New || b.Error != "" {
			continue
		}
		found, err := m.compare(ctx, b, usage)
		checks = append(checks, found...)
		if ctx.Err() != nil {
			return checks, ctx.Err()
		}
		earlier := b.checkEarlierRuns()
		if b.Count(Absent) > 0 && earlier.IsProblem() { // the absent objects may never have come
			checks = append(checks, earlier)
		}
		hasRecord := b.saved != ""
		if err == nil && b.State == Importing && hasRecord {
			err = m.saveProblems(ctx, b, checks)
		}
		if err != nil {
			b.Error = reason(m.explainRegion(err))
		}
	}
	return checks, nil
}

// reconsiderForComparison decides whether a bucket that an import would leave alone can be compared.
func (b *Bucket) reconsiderForComparison() {
	if b.isForeign {
		b.Error = "weedd's bucket was not imported, or was restored since, so it cannot be compared"
	} else if !b.finishedElsewhere.IsZero() { // weedd may have taken over the old server's address
		b.State, b.Finished, b.Error = Finished, b.finishedElsewhere, ""
	}
}

// checkPass turns the counts of the bucket's dry run into the check "versions".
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

// compare makes the checks of one bucket that are independent of a pass. usage is MinIO's count, or nil.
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

// checkAll checks a bucket by a second listing, whose findings it adds to b, by MinIO's own count, and by samples.
func (c *comparison) checkAll(ctx context.Context, b *Bucket, usage *usage) ([]Check, error) {
	secondListing := c.checkListing(ctx)
	checks := secondListing.results()
	b.Findings = append(b.Findings, secondListing.tally.result.Findings...)
	storedCount, samples, err := c.readStored(ctx)
	if err != nil {
		return checks, fmt.Errorf("list weedd's bucket: %w", err)
	}
	lacksEarlierKeys := storedCount.hasCustomerKeys && len(c.source.customerKeys) == 0
	if lacksEarlierKeys && b.Count(CustomerKey) > 0 && c.bucket.Import.IsOpen() {
		return checks, errKeysForgotten
	}
	// MinIO's count is to reveal hidden keys, so it is compared with all that the import knows of: what it has stored
	// or left out, or what the source lists, if that is more.
	knownCount := storedCount
	knownCount.keys = max(storedCount.keys+b.Left, secondListing.listed.keys)
	knownCount.versions = max(storedCount.versions+b.Left, secondListing.listed.versions)
	return append(checks, usage.check(b, knownCount), c.checkSamples(ctx, samples)), nil
}

// isOfClient reports whether a client has written weedd's version after the finish.
func (c *comparison) isOfClient(o *metadata.Object) bool {
	return !c.bucket.Import.IsOpen() && !o.Modified.Before(c.bucket.Import.Finished.Truncate(time.Second))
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
		page, err := fetch(ctx, func() (page []metadata.Object, err error) {
			page, more, err = b.List(ctx, last)
			return page, err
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
