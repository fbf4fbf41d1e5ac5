package lifecycle

import (
	"weedd/cluster/names"
	"weedd/cluster/s3/s3xml"
)

// Document returns the document LifecycleConfiguration, which Parse reads as the same rules.
func Document(rules []names.LifecycleRule) *s3xml.Document {
	d := s3xml.New(root)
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

func writeFilter(d *s3xml.Document, r names.LifecycleRule) {
	if r.WithoutFilter {
		d.Text("Prefix", r.Prefix)
		return
	}
	conditions := len(r.Tags)
	for _, has := range []bool{r.Prefix != "", r.LargerThan != nil, r.SmallerThan != nil} {
		if has {
			conditions++
		}
	}
	defer d.Open("Filter").Close()
	if conditions > 1 {
		defer d.Open("And").Close()
	}
	if r.Prefix != "" || conditions == 0 {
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

func writeActions(d *s3xml.Document, r names.LifecycleRule) {
	switch {
	case r.ExpireDays > 0:
		d.Open("Expiration").Int("Days", int64(r.ExpireDays)).Close()
	case !r.ExpireDate.IsZero():
		d.Open("Expiration").Time("Date", r.ExpireDate).Close()
	case r.ExpireMarkers || r.OldVersionDays == 0 && r.AbortUploadsAfter == 0:
		d.Open("Expiration").Bool("ExpiredObjectDeleteMarker", r.ExpireMarkers).Close()
	}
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
