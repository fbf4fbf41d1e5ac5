package importcall

import (
	"context"
	"crypto/md5"
	"encoding/binary"
	"io"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/upkeep/admincall"
)

// stepCall carries a metadata.Import. The command is followed by the size of its content in 8 bytes, and by that content.
const stepCall = "import"

// Calls is a master's side of the call.
var Calls = map[string]admincall.Func{stepCall: admincall.WithMessage(serveStep)}

// reply is the result of the call.
type reply struct {
	admincall.Reply
	MD5 []byte `json:"md5,omitempty"` // of the bytes that have arrived
}

func serveStep(ctx context.Context, m admincall.Master, c metadata.Command, in io.Reader, _ io.Writer) (any, error) {
	var size int64
	if binary.Read(in, binary.BigEndian, &size) != nil || size < 0 || size > metadata.MaxPutSize || c.Import == nil {
		return nil, admincall.ErrNotAllowed
	}
	step := c.Import
	bringsBytes := step.Step == metadata.ImportPart || step.Step == metadata.ImportVersion && step.Upload == "" && !step.Object.DeleteMarker
	if len(step.Content.Blobs) > 0 || size > 0 && !bringsBytes { // those blobs could belong to another object
		return nil, admincall.ErrNotAllowed
	}
	c = metadata.Command{Caller: admincall.Admin, Bucket: c.Bucket, Import: step}
	var result metadata.Result
	var err error
	if bringsBytes {
		err = storeContent(ctx, m, &c, in, size)
	}
	if err == nil {
		result, err = do(ctx, m, c)
	}
	outcome, err := admincall.ReplyWith(result, err)
	return reply{outcome.(admincall.Reply), step.Content.MD5[:]}, err
}

// storeContent stores the bytes of in as the content of c. It refuses them if c states another MD5 (rule N1).
func storeContent(ctx context.Context, m admincall.Master, c *metadata.Command, in io.Reader, size int64) error {
	step, hash := c.Import, md5.New()
	origin := blobs.Origin{Bucket: c.Bucket.Name, Key: step.Object.Key, Upload: step.Upload, Part: step.Part}
	written, err := m.Write(ctx, origin, io.TeeReader(in, hash), size)
	if err != nil {
		return err
	}
	stated, sum := step.Content.MD5, [md5.Size]byte(hash.Sum(nil))
	if stated != unknownMD5 && stated != sum {
		m.Blobs.Discard(written)
		return s3error.New(s3error.BadDigest, "The bytes that have arrived have the MD5 %x, and not %x.", sum, stated)
	}
	step.Content.Blobs, step.Content.MD5 = written, sum
	return nil
}

// unknownMD5 stands for any sum.
var unknownMD5 [md5.Size]byte

// do sends a step to the names. It asks the other masters only for a step that ends locks, which never brings blobs.
func do(ctx context.Context, m admincall.Master, c metadata.Command) (metadata.Result, error) {
	c.Import.Unanimous = c.Import.Step == metadata.AbortImport && m.IsUnanimous(ctx)
	result, err := m.Metadata.Do(ctx, c)
	if s3error.CodeOf(err) != s3error.ImportNeedsAllMasters || !m.IsUnanimous(ctx) {
		return result, err
	}
	confirmed := *c.Import
	confirmed.Unanimous = true
	c.Import = &confirmed
	return m.Metadata.Do(ctx, c)
}
