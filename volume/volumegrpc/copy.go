package volumegrpc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"weedd/volume"
	"weedd/volume/membudget"
	"weedd/volume/store"
	"weedd/volume/volumepb"
)

// ReadVolumeFileStatus returns the lengths of a volume's files, as CopyFile sends them.
func (s *Service) ReadVolumeFileStatus(ctx context.Context, q *volumepb.ReadVolumeFileStatusRequest) (*volumepb.ReadVolumeFileStatusResponse, error) {
	now, err := s.snapshot(ctx, q.VolumeId)
	if err != nil {
		return nil, err
	}
	info := &volumepb.VolumeInfo{Version: uint32(now.Version), BytesOffset: 4, ReadOnly: now.ReadOnly}
	if now.Wide {
		info.BytesOffset = 5
	}
	return &volumepb.ReadVolumeFileStatusResponse{
		VolumeId: q.VolumeId, DatFileSize: uint64(now.Dat), IdxFileSize: uint64(now.Idx), FileCount: now.Files,
		DatFileTimestampSeconds: uint64(now.Modified.Unix()), IdxFileTimestampSeconds: uint64(now.Modified.Unix()),
		CompactionRevision: uint32(now.Revision), Collection: now.Spec.Collection, DiskType: string(now.Spec.Disk),
		VolumeInfo: info, Version: uint32(now.Version),
	}, nil
}

// VolumeSyncStatus returns the same for programs that make a backup.
func (s *Service) VolumeSyncStatus(ctx context.Context, q *volumepb.VolumeSyncStatusRequest) (*volumepb.VolumeSyncStatusResponse, error) {
	now, err := s.snapshot(ctx, q.VolumeId)
	if err != nil {
		return nil, err
	}
	return &volumepb.VolumeSyncStatusResponse{
		VolumeId: q.VolumeId, Collection: now.Spec.Collection, Replication: now.Spec.Placement.String(), Ttl: now.Spec.TTL.String(),
		TailOffset: uint64(now.Dat), CompactRevision: uint32(now.Revision), IdxFileSize: uint64(now.Idx), Version: uint32(now.Version),
	}, nil
}

// snapshot returns what is committed of a volume that is not in shards.
func (s *Service) snapshot(ctx context.Context, number uint32) (*store.Snapshot, error) {
	id := volume.ID(number)
	v, err := s.opts.Files.Settled(ctx, id)
	if err == nil && v.Coded() {
		err = volume.ErrNoVolume
	}
	if err != nil {
		return nil, fileError(id, err)
	}
	return v.Snapshot(), nil
}

// streamCost is the memory of a call that sends a file: the MiB that was read, its message,
// and the message before, which may still be on its way.
const streamCost = 3 << 20

// toSend returns a settled copy, once the call has memory for sending its files.
func (s *Service) toSend(ctx context.Context, id volume.ID) (*store.Volume, error) {
	if err := membudget.Reserve(ctx, streamCost); err != nil {
		return nil, err
	}
	return s.opts.Files.Settled(ctx, id)
}

// open is snapshot with the files.
func (s *Service) open(ctx context.Context, id volume.ID) (*store.Snapshot, error) {
	v, err := s.toSend(ctx, id)
	if err != nil {
		return nil, err
	}
	return v.OpenSnapshot()
}

const anyRevision = math.MaxUint32

var extension = regexp.MustCompile(`^\.[0-9A-Za-z]+$`)

// CopyFile sends one file of a volume up to a length: .dat, .idx or .vif. For a volume in
// shards it sends the index .ecx, the deletion journal .ecj, or .vif.
func (s *Service) CopyFile(q *volumepb.CopyFileRequest, stream grpc.ServerStreamingServer[volumepb.CopyFileResponse]) error {
	ctx, id := stream.Context(), volume.ID(q.VolumeId)
	if !extension.MatchString(q.Ext) {
		return status.Errorf(codes.InvalidArgument, "invalid file extension %.20q: expected one such as .dat", q.Ext)
	}
	out := &fileSender{s: s, stream: patient[volumepb.CopyFileResponse]{stream, patience}, left: q.StopOffset}
	v, err := s.toSend(ctx, id)
	switch {
	case err != nil:
	case v.Coded() != q.IsEcVolume:
		err = volume.ErrNoVolume
	case v.Coded():
		err = copyCoded(v, q.Ext, out)
	default:
		err = copyWhole(v, q, out)
	}
	if errors.Is(err, errEnough) {
		err = nil
	}
	if q.IgnoreSourceFileNotFound && (errors.Is(err, os.ErrNotExist) || q.IsEcVolume && errors.Is(err, volume.ErrNoVolume)) {
		return nil
	}
	s.opts.Files.Suspect(id, err)
	return fileError(id, err)
}

func copyWhole(v *store.Volume, q *volumepb.CopyFileRequest, out *fileSender) (err error) {
	now, err := v.OpenSnapshot()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, now.Close()) }()
	if q.CompactionRevision != anyRevision && q.CompactionRevision != uint32(now.Revision) {
		return fmt.Errorf("volume %d is compacted", q.VolumeId)
	}
	switch q.Ext {
	case ".dat":
		return out.file(now.Modified, func(do func([]byte) error) error { return now.ReadDat(0, do) })
	case ".idx":
		return out.file(now.Modified, now.ReadIdx)
	}
	return copySmall(v, q.Ext, out)
}

// keyCost is the memory for one file in a list or an index.
const keyCost = 32

func copyCoded(v *store.Volume, ext string, out *fileSender) error {
	modified := v.Stats().Modified
	switch ext {
	case ".ecx":
		return out.file(modified, v.ReadShardIndex)
	case ".ecj":
		if err := membudget.Reserve(out.stream.Context(), streamCost+int64(v.Stats().Deleted)*keyCost); err != nil {
			return err
		}
		var keys []byte
		for _, key := range v.DeletedCoded(0, math.MaxInt) {
			keys = binary.BigEndian.AppendUint64(keys, uint64(key))
		}
		return out.file(modified, func(do func([]byte) error) error { return do(keys) })
	}
	return copySmall(v, ext, out)
}

func copySmall(v *store.Volume, ext string, out *fileSender) error {
	if ext != ".vif" {
		return fmt.Errorf("volume %d has no %s file that can be copied: %w", v.ID(), ext, os.ErrNotExist)
	}
	b, modified, err := v.ReadVif()
	if err != nil {
		return err
	}
	return out.file(modified, func(do func([]byte) error) error { return do(b) })
}

// errEnough ends a file that is longer than was asked for.
var errEnough = errors.New("enough")

// most is how many bytes are in one message.
const most = 2 << 20

// fileSender answers CopyFile.
type fileSender struct {
	s      *Service
	stream grpc.ServerStreamingServer[volumepb.CopyFileResponse]
	left   uint64 // that the client wants
}

// file sends what read returns. The first message has the time. It is sent for an empty
// file, too, as no message means that there is no such file.
func (f *fileSender) file(modified time.Time, read func(do func([]byte) error) error) error {
	first := modified.UnixNano()
	err := read(func(p []byte) error {
		for len(p) > 0 {
			if f.left == 0 {
				return errEnough
			}
			n := int(min(uint64(len(p)), f.left, most))
			f.s.opts.Files.Paced(f.stream.Context(), int64(n))
			if err := f.stream.Send(&volumepb.CopyFileResponse{FileContent: p[:n], ModifiedTsNs: first}); err != nil {
				return err
			}
			p, f.left, first = p[n:], f.left-uint64(n), 0
		}
		return nil
	})
	if first != 0 && (err == nil || errors.Is(err, errEnough)) {
		return f.stream.Send(&volumepb.CopyFileResponse{ModifiedTsNs: first})
	}
	return err
}

// VolumeIncrementalCopy sends .dat from the first record that was appended after a time.
func (s *Service) VolumeIncrementalCopy(q *volumepb.VolumeIncrementalCopyRequest, stream grpc.ServerStreamingServer[volumepb.VolumeIncrementalCopyResponse]) error {
	ctx, id := stream.Context(), volume.ID(q.VolumeId)
	stream = patient[volumepb.VolumeIncrementalCopyResponse]{stream, patience}
	err := func() (err error) {
		now, err := s.open(ctx, id)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, now.Close()) }()
		from, err := now.After(ctx, q.SinceNs)
		if err != nil {
			return err
		}
		return now.ReadDat(from, func(p []byte) error {
			s.opts.Files.Paced(ctx, int64(len(p)))
			return stream.Send(&volumepb.VolumeIncrementalCopyResponse{FileContent: p})
		})
	}()
	s.opts.Files.Suspect(id, err)
	return fileError(id, err)
}
