package buckets

import (
	"cmp"
	"net/http"

	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// ListVersions is ListObjectVersions.
func (h *Handlers) ListVersions(w http.ResponseWriter, r *s3request.Request) error {
	const marker = "version-id-marker"
	key, version := r.Query.Get("key-marker"), r.Query.Get(marker)
	if version != "" && key == "" {
		return s3request.InvalidArgument(marker, version, "must be a version of the object key-marker")
	}
	l, err := h.listPage(r, key, func(page metadata.Page) metadata.Query {
		return metadata.Query{ListVersions: &metadata.ListVersions{Page: page, AfterVersion: metadata.VersionID(version)}}
	})
	if err != nil {
		return err
	}
	d := l.begin("ListVersionsResult").Text("KeyMarker", l.encoding.Encode(key)).Text("VersionIdMarker", version)
	if l.More {
		d.Text("NextKeyMarker", l.encoding.Encode(l.last())).Optional("NextVersionIdMarker", l.lastVersion())
	}
	for i := range l.Objects {
		l.writeVersion(d, &l.Objects[i])
	}
	l.encoding.WritePrefixes(d, l.Prefixes)
	return d.Send(w, http.StatusOK)
}

// lastVersion returns the version after which the next page begins; "" if a prefix ends this one.
func (l *listing) lastVersion() string {
	if n := len(l.Objects); n > 0 && l.Objects[n-1].Key == l.last() {
		return versionOf(&l.Objects[n-1])
	}
	return ""
}

func versionOf(o *metadata.Object) string { return string(cmp.Or(o.Version, metadata.NullVersion)) }

func (l *listing) writeVersion(d *s3request.Document, o *metadata.Object) {
	if o.DeleteMarker {
		l.writeKeyAndTime(d.Open("DeleteMarker"), o).Owner("Owner", cmp.Or(o.Owner, l.Bucket.Owner))
	} else {
		l.writeObject(d.Open("Version"), o, true)
	}
	d.Text("VersionId", versionOf(o)).Bool("IsLatest", o.Replaced.IsZero()).Close()
}
