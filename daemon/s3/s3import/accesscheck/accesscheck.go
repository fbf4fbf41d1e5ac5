// Package accesscheck sends the same reads to the source of an import and to weedd, anonymously and with each imported
// secret, and compares who is admitted. It takes samples, and sends no writes.
package accesscheck

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
	"weedd/daemon/s3/s3import"
	"weedd/daemon/s3/targets/s3client"
	"weedd/volume"
)

// Name is that of the check in the report.
const Name = "no new access"

const parallel = 8 // callers

// Comparison says what is compared.
type Comparison struct {
	Source, Gateway s3client.Options // their credentials are not used
	Store           metadata.Store   // with an admin's rights
	Buckets         []string
	Keys            []metadata.PutKey // as the source has them
	// Losses are those of rights, as far as the translation of policies shows them. These cover writes too.
	Losses []string
}

// Difference stands for the reads of one caller that differ in the same way.
type Difference struct {
	AccessKey string `json:"access_key"` // "" is anonymous
	IsNew     bool   `json:"new"`        // only weedd admits them; otherwise only the source does
	Cause     string `json:"cause,omitempty"`
	Count     int    `json:"count"`
	Example   string `json:"example"`
	IsLoss    bool   `json:"-"` // weedd denies what the source gives
}

func (d Difference) String() string {
	who, what := "a client without a key", "less"
	if d.AccessKey != "" {
		who = "access key " + d.AccessKey
	}
	if d.IsNew {
		what = "more"
	}
	text := fmt.Sprintf("%s may do %s here in %s, such as %s", who, what, volume.Count(d.Count, "read"), d.Example)
	if d.Cause != "" {
		text += "; " + d.Cause
	}
	return text
}

// Run sends the reads to both stores, and returns the check together with all differences. Two kinds of them count for
// the check. New access without a known cause refuses the finish of the import. A right that a key or an anonymous
// client loses leaves it to the operator whether to finish.
func (c Comparison) Run(ctx context.Context) (check s3import.Check, differences []Difference) {
	callers, err := c.callers(ctx)
	if err == nil {
		err = c.sendAll(ctx, callers)
	}
	readsSent := 0
	for _, who := range callers {
		readsSent += who.sent
		differences = append(differences, who.differences...)
	}
	accessKeys := len(callers) - 1 // the first is anonymous
	check = s3import.Check{Name: Name, Detail: whatWasSent(readsSent, accessKeys)}
	noteNewAccess(&check, differences)
	c.noteLosses(&check, differences)
	check.End(err)
	if check.Outcome == s3import.Held && readsSent == 0 {
		check.Outcome, check.Detail = s3import.NotRun, "no bucket has been imported"
	}
	return check, differences
}

func whatWasSent(sent, accessKeys int) string {
	reads := volume.Count(sent, "read")
	if accessKeys == 0 {
		return reads + " at both stores, but only without a key; " +
			"the keys of MinIO's users are tried only with --users or --iam"
	}
	return fmt.Sprintf("%s at both stores, without a key and with %s", reads, volume.Count(accessKeys, "access key"))
}

func noteNewAccess(check *s3import.Check, differences []Difference) {
	for _, d := range differences {
		if d.IsNew && d.Cause == "" {
			check.Differ("%v", d)
			check.Detail = "repeat the import, in case the source has changed; if this stays, weedd s3 explain names " +
				"what admits the read here; remove that at the source, or disable the key here"
		}
	}
}

func (c Comparison) noteLosses(check *s3import.Check, differences []Difference) {
	losses := slices.Clone(c.Losses)
	for _, d := range differences {
		if d.IsLoss {
			losses = append(losses, d.String())
		}
	}
	if len(losses) > 0 && check.Differences == 0 {
		check.Detail = "these may do less than at the source; if they need that, enable keys that wait for a review, " +
			"or change their policies; " +
			"for visitors, write a policy with only allowances, " +
			"and put it after the finish: mc anonymous set-json FILE ALIAS/BUCKET; " +
			"do not reuse MinIO's, whose denials would lock keys out here; see \"Visitors\" in IMPORT.md"
		check.AllowsFinish = true
	}
	for _, loss := range losses {
		check.Differ("%s", loss)
	}
}

func (c Comparison) sendAll(ctx context.Context, callers []*caller) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallel)
	for _, who := range callers {
		group.Go(func() error {
			for _, name := range who.bucketsAmong(c.Buckets, len(callers)) {
				if err := c.compare(ctx, who, name); err != nil {
					return fmt.Errorf("bucket %s: %w", name, err)
				}
			}
			return c.compareBucketLists(ctx, who)
		})
	}
	return group.Wait()
}

// compare sends the reads of one caller in one bucket to both stores, and notes in who where the answers differ.
func (c Comparison) compare(ctx context.Context, who *caller, name string) error {
	bucket, reads, err := c.sample(ctx, who, name)
	if err != nil {
		return err
	}
	there, err := send(ctx, c.Source, who.AccessKey, name, reads)
	if err != nil {
		return fmt.Errorf("at the source: %w", err)
	}
	here, err := send(ctx, c.Gateway, who.AccessKey, name, reads)
	if err != nil {
		return fmt.Errorf("at weedd: %w", err)
	}
	who.sent += len(reads)
	for i, read := range reads {
		got := answers{there: there[i], here: here[i]}
		example := fmt.Sprintf("%s (%d at the source, %d here)", describe(name, read), got.there, got.here)
		switch {
		case got.isNewAccess():
			cause, err := c.causeOfNewAccess(ctx, who, bucket, read)
			if err != nil {
				return err
			}
			who.note(Difference{AccessKey: who.ID, Example: example, IsNew: true, Cause: cause})
		case got.isLessAccess():
			who.note(Difference{AccessKey: who.ID, Example: example, IsLoss: got.isLoss()})
		}
	}
	return nil
}

// answers are the statuses of one read at the source and at weedd.
type answers struct{ there, here int }

func (a answers) isNewAccess() bool { return isDenied(a.there) && a.here == http.StatusOK }
func (a answers) isLoss() bool      { return a.there == http.StatusOK && isDenied(a.here) }

func (a answers) isLessAccess() bool {
	failsOnlyHere := a.there == http.StatusOK && a.here != http.StatusOK
	hidesThatItIsMissing := a.there == http.StatusNotFound && isDenied(a.here)
	return failsOnlyHere || hidesThatItIsMissing
}

// compareBucketLists notes if a key gets the list of buckets only at the source. MinIO gives it in spite of a denial.
func (c Comparison) compareBucketLists(ctx context.Context, who *caller) error {
	if who.isAnonymous() || len(c.Buckets) == 0 {
		return nil
	}
	list := []s3client.Request{{Method: http.MethodGet}}
	here, err := send(ctx, c.Gateway, who.AccessKey, "", list)
	if err != nil || !isDenied(here[0]) {
		return err
	}
	there, err := send(ctx, c.Source, who.AccessKey, "", list)
	if err == nil && there[0] == http.StatusOK {
		who.note(Difference{AccessKey: who.ID, IsLoss: true, Example: "the list of buckets"})
	}
	return err
}

func isDenied(status int) bool {
	return status == http.StatusForbidden || status == http.StatusUnauthorized
}

// causeOfNewAccess returns the documented difference or the operator's change by which only weedd admits a read, or "".
func (c Comparison) causeOfNewAccess(
	ctx context.Context, who *caller, bucket *metadata.Bucket, read s3client.Request,
) (string, error) {
	if !who.isAnonymous() {
		public, err := send(ctx, c.Gateway, metadata.AccessKey{}, bucket.Name, []s3client.Request{read})
		if err != nil || public[0] == http.StatusOK {
			return "weedd allows a key whatever it allows everybody", err
		}
	}
	switch {
	case who.isChangedFor(bucket.Name):
		return "the key is enabled only in weedd, or has other rights there", nil
	case who.isAnonymous() && miniopolicy.DependsOnConnection(bucket.Policy), who.dependsOnConnection():
		return "a policy tests the address or TLS, and this host reaches the two stores in different ways", nil
	}
	return "", nil
}

// note counts a read that differs. Reads that differ in the same way share one Difference, with the first as example.
func (who *caller) note(d Difference) {
	i := slices.IndexFunc(who.differences, func(known Difference) bool {
		return known.IsNew == d.IsNew && known.Cause == d.Cause && known.IsLoss == d.IsLoss
	})
	if i < 0 {
		i = len(who.differences)
		who.differences = append(who.differences, d)
	}
	who.differences[i].Count++
}

// send sends reads to a store, and returns the HTTP status of each. A refusal is such a status, and no error, unless a
// retry could overcome it. The reads are signed with key, or are anonymous if key is empty.
func send(
	ctx context.Context, server s3client.Options, key metadata.AccessKey, bucket string, reads []s3client.Request,
) (statuses []int, _ error) {
	server.Bucket, server.Anonymous = bucket, key.ID == ""
	server.VirtualHost = server.VirtualHost && bucket != "" // only a bucket has a host name of its own
	server.Signer.AccessKey, server.Signer.Secret, server.Signer.Token = key.ID, key.Secret, ""
	store, err := s3import.OpenSource(server)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	for _, read := range reads {
		resp, err := store.Send(ctx, read)
		switch refusal, isRefused := errors.AsType[*s3client.Refusal](err); {
		case isRefused && !refusal.MayPass():
			statuses = append(statuses, refusal.Status)
		case err != nil:
			return nil, err
		default:
			resp.Body.Close()
			statuses = append(statuses, resp.StatusCode)
		}
	}
	return statuses, nil
}
