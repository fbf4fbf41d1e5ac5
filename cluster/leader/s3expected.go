package leader

import (
	"fmt"

	"weedd/cluster"
)

const bucketOverdue problemType = cluster.BucketOverdue

// overdueProblems warns of buckets that expect regular uploads, such as nightly backups, and have not got one in time.
// u may list only some of them. Each of those gets a problem, and one more problem counts the rest.
func overdueProblems(u cluster.S3Usage) (problems []cluster.ViewProblem) {
	for _, e := range u.Expected {
		if !e.Overdue {
			continue
		}
		p := warnProblem(bucketOverdue, "%s", describeOverdue(e))
		p.About = e.Bucket
		problems = append(problems, withFirstStep(p, "read the log of the job that writes to it, and run that job; "+
			"if it has been retired, run weedd s3 bucket set %s --expect-every 0", e.Bucket))
	}
	if unlisted := u.Overdue - int64(len(problems)); unlisted > 0 {
		p := warnProblem(bucketOverdue, "%d of the overdue buckets are not listed here", unlisted)
		problems = append(problems, withFirstStep(p, "see them all with weedd s3 bucket list"))
	}
	for i := range problems {
		problems[i].Headline = overdueHeadline(u)
	}
	return problems
}

func overdueHeadline(u cluster.S3Usage) string {
	if u.Overdue == 1 && len(u.Expected) > 0 { // it is the one that was due first
		return fmt.Sprintf("bucket %s is overdue", u.Expected[0].Bucket)
	}
	return fmt.Sprintf("%d buckets are overdue", u.Overdue)
}

// describeOverdue says which upload a bucket expects, and when the last one came. It names a time and not an age, so
// that the text stays the same while the problem lasts.
func describeOverdue(e cluster.S3Expected) string {
	const layout = "2006-01-02 15:04 UTC"
	upload := "upload"
	if e.Prefix != "" {
		upload += fmt.Sprintf(" below %q", e.Prefix)
	}
	expects := fmt.Sprintf("bucket %s expects an %s every %s", e.Bucket, upload, cluster.Period(e.EverySeconds))
	if e.LastUpload.IsZero() {
		return fmt.Sprintf("%s, but none has come since the wait began at %s", expects, e.Since.UTC().Format(layout))
	}
	sender := "an anonymous client"
	if e.LastKey != "" {
		sender = "key " + e.LastKey
	}
	return fmt.Sprintf("%s, but the last came at %s, from %s", expects, e.LastUpload.UTC().Format(layout), sender)
}
