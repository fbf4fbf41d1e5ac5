package blobs_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"weedd/cluster/master"
	"weedd/daemon/s3/data/blobs"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
	"weedd/volume/needle"
)

func sizesOf(list []metadata.Blob) (sizes []int64) {
	for _, b := range list {
		sizes = append(sizes, b.Size)
	}
	return sizes
}

func TestBodiesAreSplitIntoFullBlobs(t *testing.T) {
	t.Parallel()
	const size = 100_000 // more than the first buffer
	readers := []func(io.Reader) io.Reader{func(r io.Reader) io.Reader { return r }, iotest.DataErrReader, iotest.HalfReader}
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, size, "a")
		for n, want := range map[int][]int64{
			0: nil, 1: {1}, 64 << 10: {64 << 10}, size - 1: {size - 1}, size: {size}, size + 1: {size, 1}, 5 * size: slices.Repeat([]int64{size}, 5),
		} {
			data := randomBytes(n)
			for _, wrap := range readers {
				for _, stated := range []int64{int64(n), -1} {
					list, err := l.Write(t.Context(), blobs.Origin{}, wrap(bytes.NewReader(data)), stated)
					if err != nil || !slices.Equal(sizesOf(list), want) {
						t.Fatalf("%d bytes, stated %d: blobs of %v, %v", n, stated, sizesOf(list), err)
					}
					l.expect(list, data, 0, n)
				}
			}
		}
	})
}

func TestABlobIsStoredAsItIsWithItsOrigin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1024, "a")
		list, err := l.Write(t.Context(), blobs.Origin{Bucket: "photos", Key: `a/"b"`, Upload: "u1", Part: 3}, strings.NewReader(strings.Repeat("a", 1500)), 1500)
		if err != nil {
			t.Fatal(err)
		}
		n := l.master.files[list[1].ID.Key]
		pairs := string(n.Pairs)
		if n.Flags != needle.FlagPairs || !strings.HasPrefix(pairs, `{"Bucket":"photos","Key":"a/\"b\"","Upload":"u1","Part":"3","Write":"`) || !strings.HasSuffix(pairs, `","Offset":"1024","Last":"true"}`) {
			t.Errorf("flags %x, pairs %s", n.Flags, pairs)
		}
		want := master.Request{Spec: volume.Spec{Collection: "weedd-s3-" + storeID, Placement: 1}, Usual: true}
		if got := l.master.requests[0]; got != want {
			t.Errorf("request %+v", got)
		}
	})
}

func TestAFailedWriteLeavesNothing(t *testing.T) {
	t.Parallel()
	errDigest := errors.New("wrong digest")
	body := func(n int, then error) io.Reader {
		return io.MultiReader(bytes.NewReader(make([]byte, n)), iotest.ErrReader(then))
	}
	for name, c := range map[string]struct {
		body   io.Reader
		size   int64
		failAt volume.Key
		want   error
	}{
		"the digest of a full blob is wrong":  {body(4096, errDigest), 4096, 0, errDigest},
		"the digest of no bytes is wrong":     {body(0, errDigest), 0, 0, errDigest},
		"a body of unknown length breaks off": {body(4096, io.ErrUnexpectedEOF), -1, 0, io.ErrUnexpectedEOF},
		"the body ends within a blob":         {body(4000, io.EOF), 5000, 0, io.ErrUnexpectedEOF},
		"the body ends between blobs":         {body(4096, io.EOF), 5000, 0, io.ErrUnexpectedEOF},
		"the body is too long":                {body(5001, io.EOF), 5000, 0, blobs.ErrTooLong},
		"an early blob fails":                 {body(1<<20, io.EOF), 1 << 20, 2, volume.ErrNoSpace},
		"the last blob fails":                 {body(5000, io.EOF), 5000, 5, volume.ErrNoSpace},
		"there would be too many blobs":       {body(0, errDigest), 1 << 30, 0, volume.ErrTooLarge},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, 1024)
			l.master.failAt, l.master.storing = c.failAt, time.Millisecond
			list, err := l.Write(t.Context(), blobs.Origin{}, c.body, c.size)
			if !errors.Is(err, c.want) || list != nil || len(l.master.files) != 0 || l.master.last > 10 {
				t.Errorf("%s: %v; %d blobs are left of %d", name, err, len(l.master.files), l.master.last)
			}
		})
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestACancelledWriteIsNoSuccess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1024)
		ctx, cancel := context.WithCancel(t.Context())
		reads := 0
		_, err := l.Write(ctx, blobs.Origin{}, readerFunc(func(p []byte) (int, error) {
			reads++
			if reads == 3 {
				cancel()
			}
			return len(p), nil
		}), 1<<20)
		if !errors.Is(err, context.Canceled) || len(l.master.files) != 0 {
			t.Errorf("%v; %d blobs are left", err, len(l.master.files))
		}
	})
}

// atRate is a client that sends that many bytes a second. see gets the buffer of each read.
func atRate(rate int, see func(buffer int)) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		see(len(p))
		n := min(len(p), 32<<10)
		time.Sleep(time.Duration(n) * time.Second / time.Duration(rate))
		return n, nil
	})
}

func TestOnlyFastClientsGetLargeBuffers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		rate, size, buffer int
		blobs              []int64
	}{
		{1 << 30, 100, 100, []int64{100}},
		{100 << 10, 3 << 20, 1 << 20, []int64{1 << 20, 1 << 20, 1 << 20}},
		{10 << 20, 5 << 20, 2 << 20, []int64{2 << 20, 2 << 20, 1 << 20}},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, largest := newLab(t, 1<<30), 0
			body := io.LimitReader(atRate(c.rate, func(n int) { largest = max(largest, n) }), int64(c.size))
			list, err := l.Write(t.Context(), blobs.Origin{}, body, int64(c.size))
			if err != nil || !slices.Equal(sizesOf(list), c.blobs) || largest > c.buffer {
				t.Errorf("%+v: blobs of %v, a buffer of %d, %v", c, sizesOf(list), largest, err)
			}
		})
	}
}

func TestUploadsShareTheBlobsThatAreReadAhead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const blob, background = 1024, 6
		l := newLab(t, blob)
		l.master.storing = time.Second
		for _, uploads := range []int64{1, 10, 1} { // the last shows that all room was given back
			var read atomic.Int64
			body := readerFunc(func(p []byte) (int, error) {
				read.Add(int64(len(p)))
				return len(p), nil
			})
			var all sync.WaitGroup
			for range uploads {
				all.Go(func() {
					if list, err := l.Write(t.Context(), blobs.Origin{}, io.LimitReader(body, 20*blob), 20*blob); err != nil || len(list) != 20 {
						t.Errorf("%d blobs, %v", len(list), err)
					}
				})
			}
			synctest.Wait()
			if read.Load() != (uploads+background)*blob {
				t.Errorf("%d uploads hold %d bytes", uploads, read.Load())
			}
			all.Wait()
		}
	})
}

func TestManyUploadsShareASmallBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const blob = 128 << 10
		l := newLab(t, blob)
		l.uploads.Set(8*blob, time.Hour)
		l.master.storing = time.Second
		var all sync.WaitGroup
		began := time.Now()
		for i := range 30 {
			all.Go(func() {
				stated := []int64{5 * blob, -1}[i%2]
				if _, err := l.Write(t.Context(), blobs.Origin{}, io.LimitReader(atRate((1+i)<<17, func(int) {}), 5*blob), stated); err != nil {
					t.Errorf("upload %d: %v", i, err)
				}
			})
		}
		all.Wait()
		if time.Since(began) < 30*5*time.Second/8 {
			t.Errorf("they took only %v, so they have exceeded the budget", time.Since(began))
		}
	})
}

func TestOnlyNewUploadsAreRefusedForLackOfMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 64<<10)
		l.uploads.Set(200<<10, time.Second) // for one blob
		l.master.storing = time.Minute
		var second sync.WaitGroup
		second.Go(func() {
			time.Sleep(time.Second)
			if _, err := l.Write(t.Context(), blobs.Origin{}, strings.NewReader("x"), 1); !errors.Is(err, volume.ErrBusy) {
				t.Errorf("a new upload: %v", err)
			}
		})
		l.write(make([]byte, 3*64<<10))
		second.Wait()
	})
}

// An operator may delete the collection of a store that was given up. So the next store must refer to no
// blob in it.
func TestAWriteFailsIfItsStoreIsGivenUpMeanwhile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1024)
		l.master.storing = time.Second
		time.AfterFunc(time.Millisecond, func() { l.store.Store("fedcba9876543210") })
		list, err := l.Write(t.Context(), blobs.Origin{}, strings.NewReader("bytes"), 5)
		if !errors.Is(err, volume.ErrUnavailable) || list != nil || len(l.master.files) != 0 {
			t.Errorf("%v; %d blobs are left", err, len(l.master.files))
		}
	})
}
