package objects

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/data/customerkey"
	"weedd/daemon/s3/metadata"
)

// GetAttributes answers GetObjectAttributes.
func (h *Handlers) GetAttributes(w http.ResponseWriter, r *s3request.Request) error {
	request, err := parseAttributesRequest(r.HTTP.Header)
	key, keyErr := r.CustomerKey(r.HTTP.Header, customerkey.OfObject)
	if err := cmp.Or(err, keyErr); err != nil {
		return err
	}
	get, rows := metadata.GetObject{Key: r.Key, Version: r.Version(), Action: policy.GetObjectAttributes}, metadata.MaxPage
	if !request.wanted["ObjectParts"] { // then it needs no parts, and no memory for them
		get.Only, rows = noParts(), 0
	}
	answer, err := r.List(h.metadata, metadata.Query{GetObject: &get}, rows)
	if err != nil {
		return err
	}
	if err := checkKeyOfObject(key, answer); err != nil {
		return err
	}
	unchanged, err := checkReadConditions(r.HTTP.Header, "", answer.Object)
	if err != nil {
		return err
	}
	w.Header().Set("Last-Modified", httpTime(answer.Object.Modified))
	s3request.SetVersion(w.Header(), answer.Object.Version)
	if unchanged {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	return request.document(answer.Object).Send(w, http.StatusOK)
}

// attributesRequest is what a client wants to know of an object.
type attributesRequest struct {
	wanted          map[string]bool
	after, maxParts int
}

func parseAttributesRequest(header http.Header) (a attributesRequest, err error) {
	const name = "x-amz-object-attributes"
	a.wanted = map[string]bool{}
	list := strings.Join(header.Values(name), ",")
	for attribute := range strings.SplitSeq(list, ",") {
		attribute = strings.TrimSpace(attribute)
		if !slices.Contains([]string{"ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"}, attribute) {
			return a, s3request.InvalidArgument(name, list, "must list some of ETag, Checksum, ObjectParts, StorageClass and ObjectSize")
		}
		a.wanted[attribute] = true
	}
	if a.after, err = parseCountHeader(header, "x-amz-part-number-marker", 0); err != nil {
		return a, err
	}
	a.maxParts, err = parseCountHeader(header, "x-amz-max-parts", metadata.MaxPage)
	a.maxParts = min(a.maxParts, metadata.MaxPage)
	return a, err
}

func parseCountHeader(header http.Header, name string, absent int) (int, error) {
	if header.Get(name) == "" {
		return absent, nil
	}
	n, err := parseNumber(name, header.Get(name), 31)
	return int(n), err
}

func (a attributesRequest) document(object *metadata.Object) *s3request.Document {
	d := s3request.NewDocument("GetObjectAttributesResponse")
	if a.wanted["ETag"] {
		d.Text("ETag", object.ETag) // without quotes, only here
	}
	if a.wanted["Checksum"] && len(object.Checksum.For(object.PartCount).Sum) > 0 {
		addChecksum(d.Open("Checksum"), object.Checksum, 0) // without its number of parts, only here
		d.Text("ChecksumType", checksumType(object.Checksum)).Close()
	}
	if a.wanted["ObjectParts"] && object.PartCount > 0 {
		a.addParts(d, object.Parts)
	}
	if a.wanted["StorageClass"] {
		d.Text("StorageClass", standardClass)
	}
	if a.wanted["ObjectSize"] {
		d.Int("ObjectSize", object.Size)
	}
	return d
}

// addParts adds the requested page of an object's parts. It numbers them by their place, as selectPart
// does, and not by the numbers of their upload.
func (a attributesRequest) addParts(d *s3request.Document, parts []metadata.Part) {
	begin := min(a.after, len(parts))
	end := min(begin+a.maxParts, len(parts))
	d.Open("ObjectParts").Int("PartsCount", int64(len(parts))).Int("PartNumberMarker", int64(a.after)).Int("NextPartNumberMarker", int64(end))
	d.Int("MaxParts", int64(a.maxParts)).Bool("IsTruncated", end < len(parts))
	for i := begin; i < end; i++ {
		d.Open("Part").Int("PartNumber", int64(i+1)).Int("Size", parts[i].Size)
		addChecksum(d, parts[i].Checksum, 0).Close()
	}
	d.Close()
}
