package blobs_test

import (
	"bytes"
	"crypto/md5"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/volume"
	"weedd/volume/web"
)

const (
	frame       = seal.FrameSize
	storedFrame = frame + 16
)

// useKey gives the lab one more key, and seals with it.
func (l *lab) useKey() {
	var file string
	for i := range len(l.keys.IDs()) + 1 {
		file += fmt.Sprintf("%064x\n", i+1)
	}
	keys, err := seal.ParseKeys([]byte(file))
	if err != nil {
		l.t.Fatal(err)
	}
	l.keys, l.sealWith = keys, keys.IDs()[len(keys.IDs())-1]
}

func TestSealedBlobsHideTheirBytesAndOpenByTheirLabels(t *testing.T) {
	t.Parallel()
	for _, fileSize := range []int64{1024, storedFrame + 16, 8 << 20} {
		synctest.Test(t, func(t *testing.T) {
			l, data := newLab(t, fileSize, "a"), bytes.Repeat([]byte("a marker "), int(min(fileSize, 1<<20))/3)
			l.useKey()
			list, err := l.Write(t.Context(), blobs.Origin{SealWith: l.sealWith}, bytes.NewReader(data), -1)
			if err != nil {
				t.Fatal(err)
			}
			var salvaged []metadata.Blob
			for _, b := range list {
				file := l.master.files[b.ID.Key]
				var label blobs.Label
				if err := errors.Join(json.Unmarshal(file.Pairs, &label), json.Unmarshal(file.Pairs, new(map[string]string))); err != nil {
					t.Fatal(err)
				}
				if bytes.Contains(file.Data, []byte("a marker")) || int64(len(file.Data)) > fileSize {
					t.Errorf("a file of %d bytes is plain, or larger than %d", len(file.Data), fileSize)
				}
				salvaged = append(salvaged, metadata.Blob{ID: b.ID, Size: seal.PlainSize(int64(len(file.Data))), Seal: seal.Stamp{Key: label.SealKey, Salt: label.Salt}})
			}
			if !slices.Equal(salvaged, list) || list[0].Seal.Salt == list[1].Seal.Salt {
				t.Errorf("the labels give %v; want %v, each with a salt of its own", salvaged, list)
			}
			l.expect(list, data, 0, len(data))
		})
	}
}

// The changes keep the record's checksum right, as someone who can write to a disk would.
func TestAChangedCopyNeverReachesAClient(t *testing.T) {
	t.Parallel()
	flip := func(at int) func([]byte) []byte { return func(b []byte) []byte { b[at] ^= 1; return b } }
	var twin []byte // another blob of the same size and bytes
	for name, c := range map[string]struct {
		change func([]byte) []byte
		intact int
	}{
		"a flipped bit": {flip(storedFrame + 5), frame},
		"a flipped tag": {flip(3*storedFrame - 1), 2 * frame},
		"swapped frames": {func(b []byte) []byte {
			return slices.Concat(b[storedFrame:2*storedFrame], b[:storedFrame], b[2*storedFrame:])
		}, 0},
		"a lost frame":   {func(b []byte) []byte { return b[:2*storedFrame] }, 0},
		"a swapped blob": {func([]byte) []byte { return twin }, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, data := newLab(t, 1<<20, "a", "b", "c"), randomBytes(3*frame)
			l.useKey()
			list := l.write(data)
			twin = l.master.files[l.write(data)[0].ID.Key].Data
			l.nodes["a"].change, l.nodes["b"].change = c.change, c.change
			l.expect(list, data, 0, len(data))

			l.nodes["c"].change = c.change
			var got bytes.Buffer
			began := time.Now()
			err := l.Read(t.Context(), &got, list, 0, int64(len(data)))
			if !errors.Is(err, volume.ErrCorrupt) || !bytes.Equal(got.Bytes(), data[:c.intact]) || time.Since(began) > time.Second {
				t.Errorf("%s in all copies: %d bytes and %v after %v; want the first %d, and damage at once", name, got.Len(), err, time.Since(began), c.intact)
			}
		})
	}
	synctest.Test(t, func(t *testing.T) {
		l, data := newLab(t, 1<<20, "a", "b"), randomBytes(3*frame)
		l.useKey()
		l.nodes["a"].change = func(b []byte) []byte { return flip(0)(flip(2 * storedFrame)(b)) }
		l.nodes["b"].change = flip(storedFrame)
		l.expect(l.write(data), data, 1, len(data)-2) // each frame is intact in one of them
	})
}

func TestASealedReadGoesOnAtAnotherCopyWithinAFrame(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, data := newLab(t, 1<<20, "a", "b"), randomBytes(3*frame)
		l.useKey()
		l.nodes["a"].afterSome = func() error { return volume.ErrCorrupt }
		l.expect(l.write(data), data, 7, len(data)-7)
	})
}

func TestWithoutItsKeyNothingIsReadWrittenOrDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, data := newLab(t, 1<<20, "a"), randomBytes(100)
		list := l.write(data)
		l.useKey()
		list = append(list, l.write(data)...)
		keys := l.keys
		l.keys = nil
		var got bytes.Buffer
		readErr := l.Read(t.Context(), &got, list, 0, 200)
		_, writeErr := l.Write(t.Context(), blobs.Origin{SealWith: l.sealWith}, iotest.ErrReader(io.ErrClosedPipe), 5)
		for _, err := range []error{readErr, writeErr} {
			if missing, ok := errors.AsType[*seal.MissingKeyError](err); !ok || missing.ID != l.sealWith {
				t.Errorf("got %v; want that key %s is missing", err, l.sealWith)
			}
		}
		if got.Len() > 0 || l.nodes["a"].reads.Load() > 0 || len(l.master.files) != 2 {
			t.Errorf("%d bytes were sent after %d reads, and %d files are left", got.Len(), l.nodes["a"].reads.Load(), len(l.master.files))
		}
		l.keys = keys
		l.expect(list, slices.Concat(data, data), 0, 200)
	})
}

func TestTheMostSealedBlobsFitACommand(t *testing.T) {
	t.Parallel()
	const most = 1 << 15
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1024, "a")
		l.useKey()
		_, err := l.Write(t.Context(), blobs.Origin{SealWith: l.sealWith}, nil, most*seal.PlainSize(1024)+1)
		if !errors.Is(err, volume.ErrTooLarge) || !strings.Contains(err.Error(), fmt.Sprint(most)) {
			t.Errorf("one byte more than %d blobs hold: %v", most, err)
		}
	})
	largest := metadata.Blob{
		ID:   volume.FileID{Volume: math.MaxUint32, Key: math.MaxUint64, Cookie: math.MaxUint32},
		Size: metadata.MaxBlobSize, Seal: seal.Stamp{Key: seal.KeyID{1}, Salt: seal.Salt{1}},
	}
	command := metadata.Command{PutObject: &metadata.PutObject{Content: metadata.Content{Blobs: slices.Repeat([]metadata.Blob{largest}, most)}}}
	if free := metadata.MaxCommandSize - len(metadata.Encode(command)); free < 128<<10 {
		t.Errorf("only %d bytes are left for the key, the metadata and a session's policy", free)
	}
}

// store is a gateway on a lab, with one public object.
type store struct {
	http.Handler
	edges []int64 // where its frames, blobs and parts begin, and where it ends
}

// newStore stores an object in parts, as a restore does, which allows small ones. It takes a new key before
// each part for which rotate says so.
func newStore(t *testing.T, fileSize int64, holder volume.NodeID, parts [][]byte, rotate func(part int) bool) (s store) {
	l, rows := newLab(t, fileSize, holder), metatest.New()
	do := func(c metadata.Command) metadata.Result {
		c.Caller, c.Bucket = metadata.Caller{Admin: true}, metadata.BucketRef{Name: "bucket"}
		result, err := rows.Do(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
	do(metadata.Command{CreateBucket: &metadata.CreateBucket{}})
	upload := metadata.UploadRef{Key: "k", ID: do(metadata.Command{CreateUpload: &metadata.CreateUpload{Key: "k"}}).UploadID}
	var size int64
	for i, part := range parts {
		if rotate(i) {
			l.useKey()
			do(metadata.Command{UseKey: &metadata.UseKey{ID: l.sealWith}})
		}
		content := metadata.Content{Blobs: l.write(part), MD5: md5.Sum(part)}
		do(metadata.Command{PutPart: &metadata.PutPart{Upload: upload, Number: i + 1, Content: content}})
		for _, b := range content.Blobs {
			for at := int64(0); at < b.Size; at += frame {
				s.edges = append(s.edges, size+at)
			}
			size += b.Size
		}
	}
	object := metadata.Object{Key: "k", Size: size, Meta: metadata.Meta{ACL: rights.PublicRead}}
	do(metadata.Command{RestoreObject: &metadata.RestoreObject{Object: object, Upload: upload.ID}})
	return store{api.New(api.Options{Metadata: rows, Blobs: l.Cluster, Log: slog.New(slog.DiscardHandler)}), append(s.edges, size)}
}

// get returns the response to a range, without the headers in which stores may differ.
func (s store) get(span string) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/bucket/k", nil)
	r.Header.Set("Range", "bytes="+span)
	s.ServeHTTP(w, r)
	w.Header().Del(web.HeaderRequestID)
	w.Header().Del("X-Amz-Server-Side-Encryption")
	return w
}

// Each range begins beside one boundary, and ends beside the same one, the next one, or a random later one.
func TestRangesAtEveryBoundaryEqualAPlainStores(t *testing.T) {
	t.Parallel()
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			near := func(n int) int { return max(n+random.IntN(3)-1, 0) }
			blobSize := near((1 + random.IntN(2)) * frame)
			lengths := []int{near(blobSize), near(2 * blobSize), near(frame), near(0), 1 + random.IntN(3*frame)}
			random.Shuffle(len(lengths), reflect.Swapper(lengths))
			data := randomBytes(10 * frame)
			var parts [][]byte
			for rest := data; len(parts) < len(lengths); rest = rest[lengths[len(parts)-1]:] {
				parts = append(parts, rest[:lengths[len(parts)]])
			}
			fileSize, holder := seal.StoredSize(int64(blobSize)), []volume.NodeID{"a", "b"}[seed%2]
			plain := newStore(t, fileSize, "a", parts, func(int) bool { return false })
			sealed := newStore(t, fileSize, holder, parts, func(part int) bool { return part == int(seed%3) || part == 3 })
			size := sealed.edges[len(sealed.edges)-1]
			for i, edge := range sealed.edges {
				later := sealed.edges[i:]
				for from := max(edge-1, 0); from <= min(edge+1, size-1); from++ {
					next, far := later[min(1, len(later)-1)], later[random.IntN(len(later))]
					for _, to := range []int64{from, edge + 1, next - 2, next - 1, next, far - 1} {
						if to < from {
							continue
						}
						span := fmt.Sprintf("%d-%d", from, to)
						got, want := sealed.get(span), plain.get(span)
						if got.Code != http.StatusPartialContent || !reflect.DeepEqual(got.Header(), want.Header()) ||
							!bytes.Equal(got.Body.Bytes(), want.Body.Bytes()) || !bytes.Equal(got.Body.Bytes(), data[from:min(to+1, size)]) {
							t.Fatalf("seed %d, parts of %v, bytes %s: %d with %d bytes and %v; the plain store has %d bytes and %v",
								seed, lengths, span, got.Code, got.Body.Len(), got.Header(), want.Body.Len(), want.Header())
						}
					}
				}
			}
		})
	}
}
