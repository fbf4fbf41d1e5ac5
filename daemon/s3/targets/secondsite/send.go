package secondsite

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/feed"
	"weedd/daemon/s3/targets/mirror"
	"weedd/daemon/s3/targets/s3client"
)

// parallelParts of one version are sent at a time.
const parallelParts = 4

// Sender is the source's end: the feed.Sender and the mirror.Remote of one replica. Safe for concurrent use.
type Sender struct {
	mirror.Comparison
	source mirror.Source
	client *s3client.Client
	store  *atomic.Pointer[string] // the id of the source's store, once it is known
	proves bool                    // its requests have proofHeader
}

// NewSender returns the sender to a target, which has its plain secret. It sends nothing yet.
func NewSender(source mirror.Source, t metadata.Target) (*Sender, error) {
	client, err := source.Connect(t)
	s := &Sender{source: source, client: client, store: new(atomic.Pointer[string])}
	s.Comparison = mirror.Comparison{Metadata: source.Metadata, Target: t, Remote: s}
	return s, err
}

// proving returns a Sender that has the replica look for the bytes of each version.
func (s Sender) proving() *Sender {
	s.proves = true
	return &s
}

// Close implements feed.Sender.
func (s *Sender) Close() { s.client.Close() }

// Test implements feed.Sender.
func (s *Sender) Test(ctx context.Context) error {
	resp, err := s.call(ctx, request{})
	if err == nil && !resp.Promoted.IsZero() {
		return feed.ErrPromoted
	}
	return err
}

// Send implements feed.Sender. It gives the replica the present state of a version, whatever the change was.
func (s *Sender) Send(ctx context.Context, c metadata.Change) error {
	if c.Event == metadata.Requeued { // the comparison may have found only its name
		s = s.proving()
	}
	ref := metadata.VersionRef{Key: c.Key, Version: cmp.Or(c.Version, metadata.NullVersion)}
	found, err := s.source.Ask(ctx, s.Target, metadata.Query{GetObject: &metadata.GetObject{Key: ref.Key, Version: ref.Version, Blobs: true}})
	switch {
	case err == nil:
		if err := s.sendVersion(ctx, found); err != nil {
			return err
		}
		return s.hideAgain(ctx, found.Object)
	case s3error.CodeOf(err) == s3error.NoSuchVersion, metadata.MarkerOf(err) != "":
		return s.sendMarker(ctx, ref, nil)
	}
	return err
}

// hideAgain sends the marker that hides a version which has just arrived, if any. That marker may have overtaken the
// version, and a lifecycle rule of the replica may then have removed it as a lone one.
func (s *Sender) hideAgain(ctx context.Context, sent *metadata.Object) error {
	if sent.Replaced.IsZero() && sent.Size <= maxUnoffered { // it was current a moment ago
		return nil
	}
	found, err := s.source.Ask(ctx, s.Target, metadata.Query{FindVersions: &[]metadata.VersionRef{{Key: sent.Key}}})
	if err != nil || !found.Objects[0].DeleteMarker {
		return err
	}
	return s.sendMarker(ctx, metadata.VersionRef{Key: sent.Key, Version: found.Objects[0].Version}, nil)
}

// sendMarker adds or removes a delete marker. After an offer it calls itself with the addition as offered, to look at the
// source again before that is sent. So the request for any later removal finds the offer, and ends it.
//
// A removal follows only if the source has something left of the key. Otherwise it has expired or purged that key,
// and the marker must go on hiding the versions that the replica keeps.
func (s *Sender) sendMarker(ctx context.Context, ref metadata.VersionRef, offered *metadata.Replicate) error {
	found, err := s.source.Ask(ctx, s.Target, metadata.Query{FindVersions: &[]metadata.VersionRef{ref, {Key: ref.Key}}})
	if err != nil {
		return err
	}
	marker, hasKey := found.Objects[0], found.Objects[1].Key != ""
	switch {
	case !marker.DeleteMarker && hasKey:
		return s.change(ctx, &metadata.Replicate{Step: metadata.RemoveMarker, Object: metadata.Object{Key: ref.Key, Version: ref.Version}})
	case offered != nil:
		return s.change(ctx, offered)
	case !marker.DeleteMarker:
		return nil
	}
	offer, err := s.offer(ctx, marker)
	if err != nil || offer.Has {
		return err
	}
	return s.sendMarker(ctx, ref, &metadata.Replicate{Step: metadata.AddVersion, Object: marker, Upload: offer.Upload})
}

func (s *Sender) sendVersion(ctx context.Context, found metadata.Answer) (err error) {
	o := *found.Object
	o.Parts, o.Expires = nil, nil
	var offer response
	if o.Size > maxUnoffered || o.PartCount > 0 {
		offer, err = s.offer(ctx, o)
		if err != nil || offer.Has {
			return err
		}
	}
	add := metadata.Replicate{Step: metadata.AddVersion, Object: o, Upload: offer.Upload}
	if o.PartCount == 0 {
		return s.sendBytes(ctx, add, found, 0)
	}
	if err := s.sendParts(ctx, o, found, offer); err != nil {
		return err
	}
	return s.change(ctx, &add)
}

// sendParts sends those parts that the replica has not stored in an earlier attempt.
func (s *Sender) sendParts(ctx context.Context, o metadata.Object, found metadata.Answer, offer response) error {
	g, sending := errgroup.WithContext(ctx)
	g.SetLimit(parallelParts)
	for i, part := range found.Object.Parts {
		if _, has := slices.BinarySearch(offer.Parts, part.Number); !has && sending.Err() == nil {
			add := metadata.Replicate{Step: metadata.AddPart, Object: o, Upload: offer.Upload, Part: part.Number}
			g.Go(func() error { return s.sendBytes(sending, add, found, i) })
		}
	}
	return cmp.Or(g.Wait(), ctx.Err())
}

// sendBytes sends a change with the bytes of the part at an index.
func (s *Sender) sendBytes(ctx context.Context, c metadata.Replicate, found metadata.Answer, index int) error {
	part := found.Object.Parts[index]
	c.Content = metadata.Content{MD5: part.MD5, Checksum: part.Checksum, Customer: part.Customer}
	_, err := s.callWith(ctx, request{Change: &c}, s.source.PartRequest(ctx, found, index))
	return err
}

func (s *Sender) offer(ctx context.Context, o metadata.Object) (response, error) {
	return s.call(ctx, request{Change: &metadata.Replicate{Step: metadata.OfferVersion, Object: o}})
}

// change sends a change without bytes.
func (s *Sender) change(ctx context.Context, c *metadata.Replicate) error {
	_, err := s.call(ctx, request{Change: c})
	return err
}
