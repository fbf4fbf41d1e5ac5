package lifecycle

import (
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/api/s3rules"
)

// Document returns the document LifecycleConfiguration, which Parse reads as the same rules.
func Document(rules []s3rules.LifecycleRule) *s3request.Document {
	d := s3request.NewDocument(root)
	for _, r := range rules {
		status := "Enabled"
		if r.Disabled {
			status = "Disabled"
		}
		writeFilter(d.Open("Rule").Text("ID", r.ID), r)
		writeActions(d.Text("Status", status), r)
		d.Close()
	}
	return d
}

// writeFilter adds the prefix, tags and sizes that a rule selects by. It follows the rule's Spelling,
// so that a client reads back the form that it has put.
func writeFilter(d *s3request.Document, r s3rules.LifecycleRule) {
	if r.WithoutFilter {
		d.Text("Prefix", r.Prefix)
		return
	}
	conditions := countConditions(r)
	defer d.Open("Filter").Close()
	if conditions > 1 || r.Spelling.NeedlessAnd {
		defer d.Open("And").Close()
	}
	// A filter without conditions gets an empty Prefix, unless it was put without one.
	if r.Prefix != "" || r.Spelling.EmptyPrefix || conditions == 0 && !r.Spelling.EmptyFilter {
		d.Text("Prefix", r.Prefix)
	}
	for _, tag := range r.Tags {
		d.Open("Tag").Text("Key", tag.Name).Text("Value", tag.Value).Close()
	}
	if r.LargerThan != nil {
		d.Int("ObjectSizeGreaterThan", *r.LargerThan)
	}
	if r.SmallerThan != nil {
		d.Int("ObjectSizeLessThan", *r.SmallerThan)
	}
}

func countConditions(r s3rules.LifecycleRule) int {
	conditions := len(r.Tags)
	for _, has := range []bool{r.Prefix != "", r.LargerThan != nil, r.SmallerThan != nil} {
		if has {
			conditions++
		}
	}
	return conditions
}

// deletes reports whether a rule has an action that deletes something.
func deletes(r s3rules.LifecycleRule) bool {
	return r.ExpireDays > 0 || !r.ExpireDate.IsZero() || r.ExpireMarkers || r.OldVersionDays > 0 || r.AbortUploadsAfter > 0
}

// writeExpiration adds the element Expiration, if the rule had one. A rule that deletes nothing had
// ExpiredObjectDeleteMarker false as its only action.
func writeExpiration(d *s3request.Document, r s3rules.LifecycleRule) {
	namesMarkers := r.ExpireMarkers || r.Spelling.KeepsMarkers || !deletes(r)
	if r.ExpireDays == 0 && r.ExpireDate.IsZero() && !namesMarkers {
		return
	}
	defer d.Open("Expiration").Close()
	if r.ExpireDays > 0 {
		d.Int("Days", int64(r.ExpireDays))
	} else if !r.ExpireDate.IsZero() {
		d.Time("Date", r.ExpireDate)
	}
	if namesMarkers {
		d.Bool("ExpiredObjectDeleteMarker", r.ExpireMarkers)
	}
}

func writeActions(d *s3request.Document, r s3rules.LifecycleRule) {
	writeExpiration(d, r)
	if r.OldVersionDays > 0 {
		d.Open("NoncurrentVersionExpiration").Int("NoncurrentDays", int64(r.OldVersionDays))
		if r.KeptOldVersions > 0 {
			d.Int("NewerNoncurrentVersions", int64(r.KeptOldVersions))
		}
		d.Close()
	}
	if r.AbortUploadsAfter > 0 {
		d.Open("AbortIncompleteMultipartUpload").Int("DaysAfterInitiation", int64(r.AbortUploadsAfter)).Close()
	}
}
