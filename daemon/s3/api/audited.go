package api

import (
	"cmp"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"weedd/daemon/s3/access/audit"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// interrupted stands in the audit log for the error that has broken off a response.
const interrupted = "Interrupted"

// audit writes the audit log's line for a request that has ended. A DeleteObjects or a Rewind also gets a
// line for each of its keys.
func (g *Gateway) audit(w *response, r *s3request.Request, began time.Time) {
	if !g.opts.Audit.IsOn() {
		return
	}
	line := describeRequest(w, r)
	if line.KeyName == "" { // the access key itself is not logged: a client may have put its secret there
		line.ClaimedName = g.keys.nameOf(w.claimedKey)
	}
	deletions := describeDeletions(line, w.calls.deletions, w.calls.result)
	if r.Key != "" && len(deletions) == 1 { // a DeleteObject needs only one line
		line, deletions = deletions[0], nil
	}
	for _, version := range w.calls.rewound {
		each := line
		each.Object, each.Version, each.Marker, each.Status, each.Error = version.Object, version.Version, version.Marker, http.StatusOK, ""
		g.opts.Audit.Add(each)
	}
	line.BytesIn, line.BytesOut = w.BytesReceived(), w.BytesSent()
	line.Seconds = float64(time.Since(began).Microseconds()) / 1e6
	g.opts.Audit.Add(line)
	for _, deletion := range deletions {
		g.opts.Audit.Add(deletion)
	}
}

// auditRead writes the line for one of the objects that a request reads.
func (g *Gateway) auditRead(w *response, r *s3request.Request, key string, version metadata.VersionID) {
	line := describeRequest(w, r)
	line.Object, line.Version = key, string(version)
	g.opts.Audit.Add(line)
}

func describeRequest(w *response, r *s3request.Request) audit.Line {
	address, _, _ := net.SplitHostPort(r.HTTP.RemoteAddr)
	line := audit.Line{
		RequestID: r.ID, Actor: audit.Client, KeyName: r.CallerName, Address: address, Operation: w.operation,
		Bucket: r.Bucket, Object: cmp.Or(r.Key, w.calls.object), Upload: cmp.Or(w.calls.result.UploadID, r.Query.Get("uploadId")),
		Version: cmp.Or(w.Header().Get("X-Amz-Version-Id"), r.Query.Get("versionId")), CopySource: copySource(r),
		Session: r.Holder.Session, Issuer: r.Holder.Issuer, Subject: r.Holder.Subject,
		Change: strings.Join(slices.Compact(w.calls.asked), ". "), Status: cmp.Or(w.status, http.StatusOK), Error: w.failure,
	}
	if written := w.calls.result.Object; written != nil {
		line.Version = string(written.Version)
	}
	return line
}

// copySource returns the source of a copy with no parameter but its version, since a client may
// have put a signed URL there.
func copySource(r *s3request.Request) string {
	source, query, _ := strings.Cut(r.Header("X-Amz-Copy-Source"), "?")
	if version, _, _ := strings.Cut(query, "&"); strings.HasPrefix(version, "versionId=") {
		return source + "?" + version
	}
	return source
}

// describeDeletions returns a copy of a request's line for each key that it was to delete.
func describeDeletions(request audit.Line, deletions []metadata.Deletion, result metadata.Result) []audit.Line {
	lines := make([]audit.Line, len(deletions))
	for i, d := range deletions {
		lines[i] = request
		lines[i].Object, lines[i].Version = d.Key, string(d.Version)
	}
	for _, d := range result.Deleted {
		lines[d.Index].Version, lines[d.Index].Marker = string(d.Version), d.DeleteMarker
	}
	for _, refused := range result.Refused {
		lines[refused.Index].Status, lines[refused.Index].Error = s3error.Code(refused.Code).Status(), refused.Code
	}
	return lines
}
