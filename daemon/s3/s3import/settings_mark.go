package s3import

import (
	"context"
	"errors"
	"time"

	"weedd/daemon/s3/admin/admincall"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

const markTopic = "like MinIO"

// begin creates weedd's bucket for an import. A bucket from MinIO gets the setting LikeMinIO, which makes it behave as
// it did there. If a master is too old for that setting, the bucket is created without it.
func (s *settings) begin(
	ctx context.Context, store admincall.Client, source string, created time.Time,
) (*admincall.ImportedBucket, error) {
	create := metadata.CreateBucket{Created: created, LikeMinIO: s.isMinIO, NamedOriginsOnly: s.NamedOriginsOnly}
	b, err := store.BeginImport(ctx, s.Name, source, create)
	// An old master answers ErrBadRequest itself. A new one answers NotImplemented while another master is old.
	isTooOld := errors.Is(err, volume.ErrBadRequest) || s3error.CodeOf(err) == s3error.NotImplemented
	if s.isMinIO && isTooOld {
		return store.BeginImport(ctx, s.Name, source, metadata.CreateBucket{Created: created})
	}
	return b, err
}

// markNotes says which of MinIO's habits weedd's bucket has. stored is nil until that bucket is created.
func (s *settings) markNotes(stored *admincall.ImportedBucket) []Note {
	if !s.isMinIO {
		return nil
	}
	if stored != nil && !stored.LikeMinIO {
		notes := []Note{UnmarkedNote(s.Name)}
		if s.NamedOriginsOnly {
			notes = append(notes, notice("CORS", "The source restricts the origins of web pages. "+
				"Name yours in s3.cors_origins before you mark the bucket, or all may send signed requests."))
		}
		return notes
	}
	mark := "The bucket has this mark."
	if stored == nil {
		mark = "The bucket gets this mark, unless a master has 0.5.0."
	}
	notes := []Note{routine(markTopic, mark+" With it, keys lose their leading slashes, and ACLs are ignored. "+
		"A replica needs its own mark. "+
		"Unlike MinIO, weedd refuses an empty versionId, SSE-KMS while its encryption is off, "+
		"a legal hold without PutObjectLegalHold, x-amz-* headers other than ACLs and fields of forms that are not "+
		"signed, and unsigned links with response-* other than for an attachment.")}
	switch {
	case len(s.CORS) > 0: // the bucket's own rules decide about origins
	case s.NamedOriginsOnly:
		notes = append(notes, notice("CORS", "The source restricts the origins of web pages, "+
			"so the import opens none. Name yours in s3.cors_origins."))
	default:
		notes = append(notes, routine("CORS", "By default, web pages of any origin may send signed requests. "+
			"For unsigned ones, name the origins in s3.cors_origins."))
	}
	return notes
}

// UnmarkedNote is for a bucket from MinIO that is not marked as like MinIO.
func UnmarkedNote(bucket string) Note {
	return notice(markTopic, "The bucket lacks this mark, which an import cannot set while a master has 0.5.0. "+
		"So a key with a leading slash names another object, "+
		"ACLs make uploads public, and web pages need CORS rules. "+
		"Once all masters are upgraded, run: weedd s3 bucket set "+bucket+" --like-minio")
}
