package picture

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"hash/crc32"
	"io"
	"iter"
	"strings"
)

// Metadata decides how an image is displayed: EXIF says how to turn it, and a colour
// profile what its numbers mean.

// The kinds of parts.
const (
	partExif              = "exif"    // a TIFF header and what it leads to
	partProfile           = "profile" // a piece of an ICC profile
	partCompressedProfile = "packed"  // an ICC profile, compressed with zlib
	partFrame             = "frame"   // of a JPEG: the marker, then how samples are kept
)

const (
	exifHead    = "Exif\x00\x00"
	profileHead = "ICC_PROFILE\x00" // two bytes follow: which piece of how many
	maxProfile  = 4 << 20           // bytes of a profile; what is larger is left out
)

// parts iterates over the metadata of an image, in file order: the kind of each part, and its bytes.
func parts(data []byte) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		switch f := FormatOf(data); {
		case f == JPEG:
			partsOfJPEG(data, yield)
		case isWebP(data):
			partsOfWebP(data, yield)
		case f == PNG:
			partsOfPNG(data, yield)
		}
	}
}

func partsOfJPEG(data []byte, yield func(string, []byte) bool) {
	for data = data[2:]; len(data) >= 4 && data[0] == 0xff; {
		marker, length := data[1], int(binary.BigEndian.Uint16(data[2:]))
		if marker == 0xda || length < 2 || len(data) < 2+length { // the picture begins
			return
		}
		segment, found := data[4:2+length], ""
		switch {
		case marker >= 0xc0 && marker <= 0xc2:
			found, segment = partFrame, data[1:2+length]
		case marker == 0xe1 && bytes.HasPrefix(segment, []byte(exifHead)):
			found, segment = partExif, segment[len(exifHead):]
		case marker == 0xe2 && bytes.HasPrefix(segment, []byte(profileHead)) && len(segment) > len(profileHead)+2:
			found, segment = partProfile, segment[len(profileHead)+2:]
		}
		if found != "" && !yield(found, segment) {
			return
		}
		data = data[2+length:]
	}
}

func partsOfPNG(data []byte, yield func(string, []byte) bool) {
	for data = data[8:]; len(data) >= 12; {
		length := uint64(binary.BigEndian.Uint32(data))
		if length+12 > uint64(len(data)) {
			return
		}
		chunk, found := data[8:8+length], ""
		switch string(data[4:8]) {
		case "eXIf":
			found = partExif
		case "iCCP": // a name, a zero, and a zero for zlib
			if i := bytes.IndexByte(chunk, 0); i >= 0 && i+2 < len(chunk) {
				found, chunk = partCompressedProfile, chunk[i+2:]
			}
		}
		if found != "" && !yield(found, chunk) {
			return
		}
		data = data[length+12:]
	}
}

func partsOfWebP(data []byte, yield func(string, []byte) bool) {
	for data = data[12:]; len(data) >= 8; {
		length := uint64(binary.LittleEndian.Uint32(data[4:]))
		if length+8 > uint64(len(data)) {
			return
		}
		chunk, found := data[8:8+length], ""
		switch string(data[:4]) {
		case "EXIF":
			found, chunk = partExif, bytes.TrimPrefix(chunk, []byte(exifHead))
		case "ICCP":
			found = partProfile
		}
		if found != "" && !yield(found, chunk) {
			return
		}
		data = data[min(length+length%2+8, uint64(len(data))):]
	}
}

// orientation reads the EXIF orientation, 1 (upright) when there is none.
func orientation(data []byte) int {
	for kind, part := range parts(data) {
		if kind == partExif {
			return tiffOrientation(part)
		}
	}
	return 1
}

// profile returns the colour profile, or nil if there is none for RGB: an image in
// other colours is converted to RGB when it is edited.
func profile(data []byte) (icc []byte) {
	for kind, part := range parts(data) {
		switch kind {
		case partProfile:
			icc = append(icc, part...)
		case partCompressedProfile:
			if r, err := zlib.NewReader(bytes.NewReader(part)); err == nil {
				icc, _ = io.ReadAll(io.LimitReader(r, maxProfile+1)) // one that is cut short is detected below
			}
		}
	}
	if len(icc) < 128 || len(icc) > maxProfile || int(binary.BigEndian.Uint32(icc)) != len(icc) || string(icc[16:20]) != "RGB " {
		return nil
	}
	return icc
}

// withProfile returns out, an image in the format f, with the colour profile icc inserted after its header. A JPEG
// gets it in numbered segments, and a PNG in one compressed chunk. A GIF has no place for it.
func withProfile(out, icc []byte, f Format) []byte {
	var part []byte
	at := 0
	switch {
	case icc == nil:
		return out
	case f == JPEG:
		const most = 0xffff - 2 - len(profileHead) - 2
		at = 2 // behind the first marker
		for i, n := 0, (len(icc)+most-1)/most; i < n && n < 256; i++ {
			piece := icc[i*most : min((i+1)*most, len(icc))]
			part = append(part, 0xff, 0xe2)
			part = binary.BigEndian.AppendUint16(part, uint16(2+len(profileHead)+2+len(piece)))
			part = append(append(append(part, profileHead...), byte(i+1), byte(n)), piece...)
		}
	case f == PNG:
		at = 8 + 12 + 13 // behind the header
		var packed bytes.Buffer
		w := zlib.NewWriter(&packed)
		_, _ = w.Write(icc) // into memory
		_ = w.Close()
		chunk := "iCCP" + "ICC\x00\x00" + packed.String()
		part = binary.BigEndian.AppendUint32(nil, uint32(len(chunk)-4))
		part = append(part, chunk...)
		part = binary.BigEndian.AppendUint32(part, crc32.ChecksumIEEE([]byte(chunk)))
	}
	return bytes.Join([][]byte{out[:at], part, out[at:]}, nil)
}

func isWebP(data []byte) bool {
	return len(data) >= 12 && strings.HasPrefix(string(data[:12]), "RIFF") && string(data[8:12]) == "WEBP"
}
