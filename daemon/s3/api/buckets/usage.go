package buckets

import (
	"net/http"
	"strconv"
	"time"

	"weedd/daemon/s3/metadata"
)

// setUsageHeaders tells what a bucket stores, its quota, and what makes it public. Amazon has no such
// headers. The console reads them.
func setUsageHeaders(h http.Header, b *metadata.Bucket) {
	for name, n := range map[string]int64{
		"Objects": b.Usage.Objects, "Old-Versions": b.Usage.OldVersions, "Uploads": b.Usage.Uploads, "Bytes": b.Usage.Bytes,
		"Quota-Bytes": b.Quota.Bytes, "Quota-Objects": b.Quota.Objects,
	} {
		h.Set("X-Weedd-"+name, strconv.FormatInt(n, 10))
	}
	if b.Replica.IsReadOnly() {
		h.Set("X-Weedd-Replica", "true")
	}
	if b.Import.IsOpen() {
		h.Set("X-Weedd-Importing", "true")
	} else if b.Import.Source != "" {
		h.Set("X-Weedd-Imported", b.Import.Finished.UTC().Format(time.RFC3339Nano))
	}
	if by := b.PublicBy(); by != "" {
		h.Set("X-Weedd-Public-By", by)
	}
}
