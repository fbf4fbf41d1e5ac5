package objects

import (
	"net/http"
	"strconv"
	"strings"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/lifecycle"
)

// Get answers GetObject and HeadObject. It asks the metadata only for the parts that the request needs. If the
// query asks for a smaller picture, that picture takes the object's place, also for conditions and ranges.
func (h *Handlers) Get(w http.ResponseWriter, r *s3request.Request) error {
	get, err := h.parseGet(r)
	if err != nil {
		return err
	}
	head := r.HTTP.Method == http.MethodHead
	query := &metadata.GetObject{Key: r.Key, Version: r.Version(), Blobs: !head, Only: get.span(!head)}
	resized := !get.asksForPart() && h.pictures.IsWanted(r.Query)
	if resized {
		query.Blobs, query.Only = true, nil // resizing reads the whole object, even for a HEAD
	}
	answer, err := h.ask(r, metadata.Query{GetObject: query})
	if err != nil {
		return err
	}
	if resized && answer.Object.NeedsCustomerKey() {
		return errNeedsKey(answer.Object, "it cannot be resized")
	}
	if err := checkKeyOfObject(get.customerKey, answer); err != nil {
		return err
	}
	lifecycle.SetExpiration(w.Header(), answer.Object.Expires)
	setEncryption(w.Header(), answer.Bucket, answer.Object, get.customerKey)
	object, copyTo := answer.Object, h.newReader(answer).copyTo
	if resized {
		small, err := h.pictures.Resize(r.Context(), r.Query, object, copyTo)
		if err != nil {
			return err
		}
		defer small.Close()
		object, copyTo = small.Object, small.CopyTo
		answer.Object = object
	}
	unchanged, err := checkReadConditions(r.HTTP.Header, "", object)
	if err != nil {
		return err
	}
	if unchanged {
		get.sendNotModified(w, object)
		return nil
	}
	selected, err := get.selectFrom(answer)
	if err != nil {
		w.Header().Set("Content-Range", "bytes */"+strconv.FormatInt(object.Size, 10))
		return err
	}
	get.setHeaders(w.Header(), object, selected)
	if head || selected.Length == 0 {
		w.WriteHeader(selected.status())
		return nil
	}
	body := decrypting(&lateStatus{w: w, status: selected.status()}, get.customerKey, answer, selected.Start)
	return copyTo(r.Context(), body, selected.Range)
}

// getRequest is what a client asks of a read.
type getRequest struct {
	selector
	signed      bool
	overrides   []metadata.Pair  // of stored headers
	customerKey *customerkey.Key // nil if it brings none
}

// parseGet reads the part number and the key of a GetObject or HeadObject, and the response headers that its query overrides.
func (h *Handlers) parseGet(r *s3request.Request) (get getRequest, err error) {
	get = getRequest{header: r.HTTP.Header, signed: r.Caller.AccessKey != "" || r.Caller.Admin}
	if kind := s3request.EncryptionAskedBy(r.HTTP.Header); kind != "" {
		return get, s3request.InvalidArgument(s3request.EncryptionHeader, kind, "has no meaning in a read")
	}
	if get.customerKey, err = r.CustomerKey(r.HTTP.Header, customerkey.OfObject); err != nil {
		return get, err
	}
	if r.Query.Has(partNumberParameter) {
		if get.partNumber, err = parsePartNumber(r); err != nil {
			return get, err
		}
		if r.Header("Range") != "" {
			return get, s3error.New(s3error.InvalidRequest, "A request may have a Range or a partNumber, but not both.")
		}
	}
	if len(r.Query) > 0 {
		get.overrides, err = h.parseOverrides(r, get.signed)
	}
	return get, err
}

// parseOverrides reads the parameters response-*, which replace stored headers in the response. Only a signed
// request may have them; otherwise anybody could make a link that shows a public object as a web page.
func (h *Handlers) parseOverrides(r *s3request.Request, signed bool) (overrides []metadata.Pair, err error) {
	for _, name := range storedHeaders {
		parameter := "response-" + strings.ToLower(name)
		switch value := r.Query.Get(parameter); {
		case value == "":
		case !signed && !h.isDownloadLink(r, name, value):
			return nil, s3error.New(s3error.InvalidRequest, "An anonymous request cannot have the parameter %s. Sign it.", parameter)
		case !signature.ValidHeader(name, value):
			return nil, s3request.InvalidArgument(parameter, value, "has a character that no header may have")
		default:
			overrides = append(overrides, metadata.Pair{Name: name, Value: value})
		}
	}
	return overrides, nil
}

// isDownloadLink reports whether an override only has the browser save an object of a bucket like MinIO, which needs no signature.
func (h *Handlers) isDownloadLink(r *s3request.Request, name, value string) bool {
	if kind, _, _ := strings.Cut(value, ";"); name != "Content-Disposition" || !strings.EqualFold(kind, "attachment") {
		return false
	}
	b, err := r.PeekAt(h.metadata, r.Bucket)
	return err == nil && b.LikeMinIO
}

func (g getRequest) setHeaders(header http.Header, object *metadata.Object, selected selection) {
	g.setDescription(header, object)
	header.Set("Accept-Ranges", "bytes")
	header.Set("Content-Length", strconv.FormatInt(selected.Length, 10))
	if selected.partial && selected.Length > 0 { // no range can name an empty last part
		header.Set("Content-Range", selected.ContentRange(object.Size))
	}
	if g.asksForPart() && object.PartCount > 0 {
		header.Set("X-Amz-Mp-Parts-Count", strconv.Itoa(object.PartCount))
	}
	if g.signed && len(object.Meta.Tags) > 0 {
		header.Set("X-Amz-Tagging-Count", strconv.Itoa(len(object.Meta.Tags)))
	}
	s3request.SetLock(header, object.Meta.Lock) // the metadata leaves out what the caller may not see
	if strings.EqualFold(g.header.Get("X-Amz-Checksum-Mode"), "ENABLED") && len(selected.checksum.Sum) > 0 {
		setChecksumHeader(header, selected.checksum, object.PartCount)
		setChecksumType(header, object.Checksum)
	}
}

// setDescription sets the headers that are the same for every range.
func (g getRequest) setDescription(header http.Header, object *metadata.Object) {
	setETag(header, object.ETag)
	header.Set("Last-Modified", httpTime(object.Modified))
	SetMetaHeaders(header, object.Meta)
	s3request.SetVersion(header, object.Version)
	for _, override := range g.overrides {
		header.Set(override.Name, override.Value)
	}
}

func (g getRequest) sendNotModified(w http.ResponseWriter, object *metadata.Object) {
	g.setDescription(w.Header(), object)
	w.Header().Del("Content-Type")
	w.Header().Del("Content-Encoding")
	w.WriteHeader(http.StatusNotModified)
}

// lateStatus is a writer that sends the status only with the first bytes. So a read that fails before
// them can still be answered with an error.
type lateStatus struct {
	w      http.ResponseWriter
	status int // 0 once it is sent
}

func (l *lateStatus) Write(p []byte) (int, error) {
	if l.status != 0 {
		l.w.WriteHeader(l.status)
		l.status = 0
	}
	return l.w.Write(p)
}
