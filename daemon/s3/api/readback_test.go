package api

import (
	"context"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

const (
	afterADay     = "<Expiration><Days>1</Days></Expiration>"
	oneTag        = "<Tag><Key>k</Key><Value>v</Value></Tag>"
	byClass       = "X-Amz-Transition-Default-Minimum-Object-Size: varies_by_storage_class"
	forAllClasses = "X-Amz-Transition-Default-Minimum-Object-Size: all_storage_classes_128K"
	withTags      = "<CreateBucketConfiguration><Tags>" + oneTag + "</Tags></CreateBucketConfiguration>"
)

func ruleOf(filter, actions string) string {
	return "<Rule><ID>r</ID>" + filter + "<Status>Enabled</Status>" + actions + "</Rule>"
}

func putRule(l *lab, rule string, headers ...string) reply {
	return l.ann.send("PUT /bucket?lifecycle", "<LifecycleConfiguration>"+rule+"</LifecycleConfiguration>", headers...)
}

func TestLifecycleRulesAreReadAsTheyWerePut(t *testing.T) {
	t.Parallel()
	const (
		keeps = "<ExpiredObjectDeleteMarker>false</ExpiredObjectDeleteMarker>"
		old   = "<NoncurrentVersionExpiration><NoncurrentDays>3</NoncurrentDays></NoncurrentVersionExpiration>"
		empty = "<Prefix></Prefix>"
		small = "<ObjectSizeLessThan>9</ObjectSizeLessThan>"
	)
	filters := []string{empty, "<Prefix>a</Prefix>"}
	for _, single := range []string{"", empty, "<Prefix>a</Prefix>", oneTag, small} {
		filters = append(filters, "<Filter>"+single+"</Filter>", "<Filter><And>"+single+"</And></Filter>")
	}
	for _, several := range []string{empty + oneTag, oneTag + small, empty + oneTag + small} {
		filters = append(filters, "<Filter><And>"+several+"</And></Filter>")
	}
	l := newLab(t)
	for _, filter := range filters {
		for _, actions := range []string{
			afterADay, old, "<Expiration>" + keeps + "</Expiration>", "<Expiration>" + keeps + "</Expiration>" + old,
			"<Expiration><Days>1</Days>" + keeps + "</Expiration>", "<Expiration><Date>2030-01-01T00:00:00.000Z</Date>" + keeps + "</Expiration>",
		} {
			for _, minimum := range []string{byClass, forAllClasses} {
				rule := ruleOf(filter, actions)
				putRule(l, rule, minimum).is(200).has(minimum)
				l.ann.send("GET /bucket?lifecycle", "").is(200, rule).has(minimum)
			}
		}
	}
}

func TestVersioningIsReadAsItWasPut(t *testing.T) {
	t.Parallel()
	const state = "<Status>Enabled</Status><MfaDelete>Disabled</MfaDelete>"
	l := newLab(t)
	l.ann.send("GET /bucket?versioning", "").is(200).lacks("MfaDelete")
	l.ann.send("PUT /bucket?versioning", "<VersioningConfiguration>"+state+"</VersioningConfiguration>").is(200)
	l.ann.send("GET /bucket?versioning", "").is(200, state)
}

func TestABucketIsCreatedWithItsTags(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.ann.send("PUT /tagged", withTags).is(200)
	l.ann.send("PUT /tagged", withTags).is(200)
	l.ann.send("PUT /tagged", "").is(200)
	l.ann.send("PUT /tagged", strings.Replace(withTags, ">v<", ">other<", 1)).fails(s3error.BucketAlreadyOwnedByYou)
	l.bob.send("PUT /tagged", withTags).fails(s3error.BucketAlreadyExists)
	l.ann.send("GET /tagged?tagging", "").is(200, oneTag)

	l.ann.send("PUT /twice", strings.Replace(withTags, oneTag, oneTag+oneTag, 1)).fails(s3error.InvalidTag)
	l.ann.send("PUT /twice", strings.Replace(withTags, ">v<", ">&#9;<", 1)).fails(s3error.InvalidTag)
	l.ann.send("HEAD /twice", "").is(404)
}

// olderMaster refuses the commands that the first release of the metadata does not know.
type olderMaster struct{ metadata.Store }

func (o olderMaster) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if c.Version() > metadata.FirstVersion {
		return metadata.Result{}, &cluster.UpgradeError{Version: c.Version(), Masters: []string{"old:9333"}}
	}
	return o.Store.Do(ctx, c)
}

func TestRulesAndTagsCanBeSetBesideAnOlderMaster(t *testing.T) {
	t.Parallel()
	l := newLab(t, func(o *Options) { o.Metadata = olderMaster{o.Metadata} })
	putRule(l, ruleOf("<Filter/>", afterADay), byClass).is(200).has(forAllClasses)
	l.ann.send("GET /bucket?lifecycle", "").is(200, ruleOf("<Filter><Prefix></Prefix></Filter>", afterADay))
	l.ann.send("PUT /tagged", withTags).fails(s3error.UnsupportedArgument, "PutBucketTagging")
	l.ann.send("PUT /tagged", "").is(200)
}

func TestARedirectIsStoredButNotCopied(t *testing.T) {
	t.Parallel()
	const redirect, source = "X-Amz-Website-Redirect-Location: ", "X-Amz-Copy-Source: bucket/k"
	l := newLab(t)
	l.ann.send("PUT /bucket/k", "bytes", redirect+"/a", "Content-Type: a/b").is(200)
	l.ann.send("GET /bucket/k", "").is(200, "bytes").has(redirect + "/a")
	l.ann.send("PUT /bucket/copy", "", source).is(200)
	l.ann.send("HEAD /bucket/copy", "").has(redirect, "Content-Type: a/b")
	l.ann.send("PUT /bucket/k", "", source, redirect+"/b").is(200)
	l.ann.send("HEAD /bucket/k", "").has(redirect+"/b", "Content-Type: a/b")
}
