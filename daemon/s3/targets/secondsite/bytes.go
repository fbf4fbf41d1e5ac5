package secondsite

import (
	"context"
	"io"
	"slices"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

// Site is what a replica knows of its cluster beyond the metadata. Safe for concurrent use.
type Site interface {
	// Steady returns the length of the latest period in which the cluster has certainly lost no metadata and no bytes.
	Steady() time.Duration
	// Inventory returns a function that looks for blobs during one request. It fails while a volume cannot be read.
	Inventory(ctx context.Context) (Inventory, error)
	// Repair gives a content new blobs, if the bytes of r prove to be its own (rule N12).
	Repair(ctx context.Context, id metadata.ContentID, r io.Reader) error
}

// Inventory reports whether one of the blobs is lost.
type Inventory func(ctx context.Context, blobs []metadata.Blob) (bool, error)

// prove adds to the response to a Find which of its versions lack bytes.
func (h Receiver) prove(ctx context.Context, b *metadata.Bucket, resp *response) error {
	inventory, err := h.Site.Inventory(ctx)
	if err != nil {
		return err
	}
	resp.Proof = &proof{Steady: h.Site.Steady()}
	for i, o := range resp.Objects {
		parts, err := h.partsOf(ctx, b, o)
		if err == nil {
			parts, err = h.lostAmong(ctx, inventory, parts)
		}
		if err != nil {
			return err
		}
		if len(parts) > 0 {
			resp.Proof.Lost = append(resp.Proof.Lost, i)
		}
	}
	return nil
}

// partsOf returns the parts that the replica has for a version; none if it lacks that version, or has other bytes under its id.
func (h Receiver) partsOf(ctx context.Context, b *metadata.Bucket, o metadata.Object) ([]metadata.Part, error) {
	if o.Size == 0 {
		return nil, nil
	}
	a, err := h.ask(ctx, b, metadata.Query{GetObject: &metadata.GetObject{Key: o.Key, Version: o.Version}})
	switch code := s3error.CodeOf(err); {
	case code == s3error.NoSuchVersion, code == s3error.NoSuchKey, metadata.MarkerOf(err) != "":
		return nil, nil
	case err != nil || a.Object.ETag != o.ETag || a.Object.Size != o.Size:
		return nil, err
	}
	return slices.DeleteFunc(a.Object.Parts, func(p metadata.Part) bool { return p.Size == 0 }), nil
}

// lostAmong returns those parts that lack a blob.
func (h Receiver) lostAmong(ctx context.Context, inventory Inventory, parts []metadata.Part) (lost []metadata.Part, _ error) {
	for _, part := range parts {
		a, err := h.Metadata.Ask(ctx, metadata.Query{GetBlobs: &metadata.GetBlobs{Contents: []metadata.ContentID{part.Content}}})
		if err != nil {
			return nil, err
		}
		if lacks, err := inventory(ctx, a.Blobs[0]); err != nil {
			return nil, err
		} else if lacks {
			lost = append(lost, part)
		}
	}
	return lost, nil
}

// mend serves a change of a version that the replica has without all its bytes. It answers an offer as if those parts had
// never arrived, and repairs a part with the bytes that then come. It reports whether it has served the change; otherwise
// the caller must. Bytes that are not lost stay as they are (rule N22).
func (h Receiver) mend(ctx context.Context, b *metadata.Bucket, c *metadata.Replicate, body io.Reader, size int64) (resp response, served bool, _ error) {
	parts, err := h.partsOf(ctx, b, c.Object)
	if c.Step != metadata.OfferVersion {
		isOther := func(p metadata.Part) bool {
			return p.Size != size || p.MD5 != c.Content.MD5 && p.Customer.IsZero() || c.Step == metadata.AddPart && p.Number != c.Part
		}
		parts = slices.DeleteFunc(parts, isOther)
	}
	if len(parts) == 0 {
		return resp, false, err
	}
	inventory, err := h.Site.Inventory(ctx)
	if err != nil {
		return resp, false, err
	}
	lost, err := h.lostAmong(ctx, inventory, parts)
	if len(lost) == 0 {
		return resp, false, err
	}
	if c.Step != metadata.OfferVersion && lost[0].MD5 != c.Content.MD5 {
		return resp, true, s3error.New(s3error.ReplicaConflict, "The replica has lost bytes of version %s, and those of the source do not fit, because an import "+
			"has encrypted it anew. Upload the object again at the source, and delete that version there.", c.Object.Version)
	}
	if c.Step != metadata.OfferVersion {
		return resp, true, h.Site.Repair(ctx, lost[0].Content, body)
	}
	for _, part := range parts {
		if !slices.ContainsFunc(lost, func(p metadata.Part) bool { return p.Number == part.Number }) {
			resp.Parts = append(resp.Parts, part.Number)
		}
	}
	return resp, true, nil
}
