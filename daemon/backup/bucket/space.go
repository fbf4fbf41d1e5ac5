package bucket

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"weedd/daemon/s3/targets/s3client"
)

const settingTimeout = 10 * time.Second

// ErrFull says that the bucket has refused a file for lack of room.
var ErrFull = errors.New("the bucket is full")

// isFull reports whether the server has blamed its disks or a quota. MinIO's code for that ends like the usual one.
func isFull(err error) bool {
	e, refused := errors.AsType[*s3client.Refusal](err)
	return refused && (e.Status == http.StatusInsufficientStorage || strings.HasSuffix(e.Code, "QuotaExceeded"))
}

// KeepsVersions reports whether a removed file stays in the bucket as an old version. The key may lack
// the right to ask, and then only the answer to a removal tells.
func (f *FS) KeepsVersions() bool {
	if f.client.leftMarker.Load() {
		return true
	}
	var versioning struct{ Status string }
	_ = f.readSetting("versioning", &versioning) // a failure says nothing
	return versioning.Status == "Enabled" || versioning.Status == "Suspended"
}

// readSetting makes one short attempt, since only warnings depend on it.
func (f *FS) readSetting(name string, document any) error {
	ctx, cancel := context.WithTimeout(f.ctx, settingTimeout)
	defer cancel()
	_, err := f.client.Do(ctx, s3client.Request{Method: http.MethodGet, Query: url.Values{name: {""}}}, document)
	return err
}

// readLifecycle tells the operator of rules that would delete files of the backup, and reports whether none
// expires their old versions. The key may lack the right to read the rules, so a failure says nothing.
func (f *FS) readLifecycle() (keepsForEver bool) {
	var rules struct {
		Rule []struct {
			ID, Status, Prefix string
			FilterPrefix       string    `xml:"Filter>Prefix"`
			AndPrefix          string    `xml:"Filter>And>Prefix"`
			Tags               []string  `xml:"Filter>Tag>Key"`
			AndTags            []string  `xml:"Filter>And>Tag>Key"`
			Days               int       `xml:"Expiration>Days"`
			Date               time.Time `xml:"Expiration>Date"`
			OldVersions        *struct{} `xml:"NoncurrentVersionExpiration"`
		}
	}
	err := f.readSetting("lifecycle", &rules)
	keepsForEver = err == nil || s3client.HasCode(err, "NoSuchLifecycleConfiguration")
	for _, r := range rules.Rule {
		if r.Status != "Enabled" || len(r.Tags)+len(r.AndTags) > 0 {
			continue
		}
		prefix := r.Prefix + r.FilterPrefix + r.AndPrefix // a rule has one of them
		if r.OldVersions != nil && strings.HasPrefix(f.prefix+volumesFolder+"/", prefix) {
			keepsForEver = false
		}
		applies := strings.HasPrefix(f.prefix, prefix) || strings.HasPrefix(prefix, f.prefix) && !strings.HasPrefix(prefix, f.prefix+tempFolder)
		if applies && (r.Days > 0 || !r.Date.IsZero()) {
			f.opts.Notice(fmt.Sprintf("warning: the bucket's lifecycle rule %q deletes current objects, and so destroys the backups, "+
				"which share their old files; let it expire only old versions", r.ID))
		}
	}
	return keepsForEver
}
