package blobpeer

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"weedd/volume"
)

// The calls are GET requests:
//
//	/blobs/read/<file id>/<size>/<offset>/<length>   the bytes
//	/blobs/keys/<volume>/<first key>                 8 next key, then for each file 8 key | 4 size
//
// A failure has the status 500, the code of its error in a header, and its text as the body.
const (
	readPath    = "/blobs/read/"
	keysPath    = "/blobs/keys/"
	errorHeader = "Weedd-Error"

	pageHeaderSize = 8
	fileSize       = 8 + 4
)

// Handler serves the calls of node, and leaves other requests to next. Only other nodes may reach it.
func Handler(node Node, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		if args, ok := strings.CutPrefix(r.URL.Path, readPath); ok {
			err = serveRead(w, r, node, args)
		} else if args, ok := strings.CutPrefix(r.URL.Path, keysPath); ok {
			err = serveKeys(w, r, node, args)
		} else {
			next.ServeHTTP(w, r)
		}
		if err != nil {
			w.Header().Set(errorHeader, volume.Code(err))
			w.WriteHeader(http.StatusInternalServerError)
			_, _ = io.WriteString(w, err.Error()) // the caller may be gone
		}
	})
}

func serveRead(w http.ResponseWriter, r *http.Request, node Node, args string) (err error) {
	var part Range
	fid, numbers, _ := strings.Cut(args, "/")
	if part.Blob, err = volume.ParseFileID(fid); err != nil {
		return err
	}
	if _, err := fmt.Sscanf(numbers, "%d/%d/%d", &part.Size, &part.Offset, &part.Length); err != nil {
		return fmt.Errorf("%w: malformed range: %v", volume.ErrBadRequest, err)
	}
	stream, err := node.Open(r.Context(), part)
	if err != nil {
		return err
	}
	defer stream.Close()
	beginResponse(w, part.Length)
	_ = stream.CopyTo(w) // the caller sees that the response is too short, and asks again for the rest
	return nil
}

func serveKeys(w http.ResponseWriter, r *http.Request, node Node, args string) error {
	var id uint32
	var from uint64
	if _, err := fmt.Sscanf(args, "%d/%d", &id, &from); err != nil {
		return fmt.Errorf("%w: malformed request for keys: %v", volume.ErrBadRequest, err)
	}
	page, err := node.Keys(r.Context(), volume.ID(id), volume.Key(from))
	if err != nil {
		return err
	}
	b := encodePage(page)
	beginResponse(w, int64(len(b)))
	_, _ = w.Write(b) // the caller may be gone
	return nil
}

func beginResponse(w http.ResponseWriter, length int64) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.FormatInt(length, 10))
}

func encodePage(page KeyPage) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, pageHeaderSize+fileSize*len(page.Files)), uint64(page.Next))
	for _, f := range page.Files {
		b = binary.BigEndian.AppendUint64(b, uint64(f.Key))
		b = binary.BigEndian.AppendUint32(b, uint32(f.Size))
	}
	return b
}

func decodePage(b []byte) (KeyPage, error) {
	if len(b) < pageHeaderSize || (len(b)-pageHeaderSize)%fileSize != 0 {
		return KeyPage{}, fmt.Errorf("%w: malformed page of keys (%d bytes)", volume.ErrUnavailable, len(b))
	}
	page := KeyPage{Next: volume.Key(binary.BigEndian.Uint64(b)), Files: make([]File, 0, len(b)/fileSize)}
	for b = b[pageHeaderSize:]; len(b) > 0; b = b[fileSize:] {
		page.Files = append(page.Files, File{Key: volume.Key(binary.BigEndian.Uint64(b)), Size: int32(binary.BigEndian.Uint32(b[8:]))})
	}
	return page, nil
}
