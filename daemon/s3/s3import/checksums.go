package s3import

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"hash"
	"net/http"

	"weedd/daemon/s3/data/checksum"
	"weedd/daemon/s3/metadata"
)

// checksumOf returns the checksum in an answer, if it has one.
func checksumOf(header http.Header) metadata.Checksum {
	for _, algorithm := range checksum.Algorithms() {
		if sum, parts, ok := algorithm.DecodeComposite(header.Get(algorithm.Header())); ok {
			return metadata.Checksum{Algorithm: string(algorithm), Sum: sum, Composite: parts > 0}
		}
	}
	return metadata.Checksum{}
}

// sums are those of some bytes.
type sums struct {
	md5      [md5.Size]byte
	checksum []byte // nil if no algorithm was chosen
}

// summer computes sums.
type summer struct{ md5, chosen hash.Hash }

func newSummer(algorithm string) summer {
	return summer{md5.New(), checksum.Algorithm(algorithm).New()}
}

func (s summer) Write(p []byte) (int, error) {
	if s.chosen != nil {
		s.chosen.Write(p)
	}
	return s.md5.Write(p)
}

func (s summer) sums() sums {
	result := sums{md5: [md5.Size]byte(s.md5.Sum(nil))}
	if s.chosen != nil {
		result.checksum = s.chosen.Sum(nil)
	}
	return result
}

// errChecksum ends a download before its last bytes, so that the master stores nothing.
var errChecksum = &sourceError{error: errors.New("its bytes do not have the checksum that the source states")}

var errReadsDiffer = &sourceError{error: errors.New("two reads of a part differ")}

// expect makes the download compute a checksum. Unless sum is nil, another result fails the download with errChecksum.
func (d *download) expect(algorithm string, sum []byte) error {
	d.hash, d.wantedSum = checksum.Algorithm(algorithm).New(), sum
	return d.verify(nil) // an empty body may never be read
}

// verify adds the bytes just read to the checksum. After the last of them, it compares that with the wanted sum.
func (d *download) verify(read []byte) error {
	if d.hash == nil {
		return nil
	}
	d.hash.Write(read)
	if d.left == 0 && d.wantedSum != nil && !bytes.Equal(d.hash.Sum(nil), d.wantedSum) {
		return errChecksum
	}
	return nil
}

// dropChecksum removes the version's checksum, because it does not fit the bytes. Clients would refuse such a download.
func (t *transfer) dropChecksum() {
	t.Checksum, t.lostChecksum = metadata.Checksum{}, true
}

// verifyChecksumOfParts drops the version's checksum unless it follows from the bytes of the parts.
func (t *transfer) verifyChecksumOfParts(ctx context.Context, parts []part) error {
	algorithm := checksum.Algorithm(t.Checksum.Algorithm)
	if algorithm == "" {
		return nil
	}
	ofParts := make([]checksum.Part, len(parts))
	err := forEachPart(ctx, parts, func(ctx context.Context, number int, p *part) error {
		if p.read.checksum == nil { // an earlier run has stored it without one
			again, err := t.Source.digest(ctx, &t.Object, p.span, t.Checksum.Algorithm)
			if err != nil {
				return err
			}
			if again.md5 != p.read.md5 {
				return errReadsDiffer
			}
			p.read = again
		}
		ofParts[number-1] = checksum.Part{Sum: p.read.checksum, Size: p.size}
		return nil
	})
	var sum []byte
	switch {
	case err != nil:
		return err
	case t.Checksum.Composite && algorithm.CanCompose(): // a checksum of the parts' checksums
		sum = algorithm.Compose(ofParts)
	case !t.Checksum.Composite && algorithm.CanCombine(): // a checksum of all bytes
		sum = algorithm.Combine(ofParts)
	}
	if !bytes.Equal(sum, t.Checksum.Sum) {
		t.dropChecksum()
	}
	return nil
}
