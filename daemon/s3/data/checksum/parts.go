package checksum

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/minio/crc64nvme"
)

// Part is one part of a multipart upload.
type Part struct {
	Sum  []byte
	Size int64 // not negative
}

// CanCompose reports whether S3 allows composite checksums with a.
func (a Algorithm) CanCompose() bool { return a.Size() > 0 && a != CRC64NVME }

// CanCombine reports whether the sums of parts give the sum of the whole, as with all CRCs.
func (a Algorithm) CanCombine() bool { return a.polynomial().bits > 0 }

// Compose returns the composite checksum, which is the sum of the parts' sums. It returns nil
// unless a.CanCompose.
func (a Algorithm) Compose(parts []Part) []byte {
	if !a.CanCompose() {
		return nil
	}
	h := a.New()
	for _, p := range parts {
		h.Write(p.Sum)
	}
	return h.Sum(nil)
}

// Combine returns the sum of the parts' bytes, one part after the other. It returns nil unless
// a.CanCombine.
func (a Algorithm) Combine(parts []Part) []byte {
	if !a.CanCombine() {
		return nil
	}
	// The CRC of A followed by B is crc(A) * x^(8*len(B)) + crc(B). Most parts have one size, so
	// the factor is kept from part to part.
	poly := a.polynomial()
	squares := poly.squares()
	crc, size, factor := uint64(0), int64(0), poly.one()
	for _, p := range parts {
		if p.Size != size {
			size, factor = p.Size, poly.power(squares, p.Size)
		}
		crc = poly.multiply(crc, factor) ^ bigEndian(p.Sum)
	}
	return binary.BigEndian.AppendUint64(nil, crc)[8-a.Size():]
}

func bigEndian(sum []byte) (n uint64) {
	for _, b := range sum {
		n = n<<8 | uint64(b)
	}
	return n
}

// polynomial is the modulus of a CRC. Values are reflected: the highest of their bits is x^0.
type polynomial struct {
	terms uint64
	bits  int
}

func (a Algorithm) polynomial() polynomial {
	switch a {
	case CRC32:
		return polynomial{crc32.IEEE, 32}
	case CRC32C:
		return polynomial{crc32.Castagnoli, 32}
	case CRC64NVME:
		return polynomial{crc64nvme.NVME, 64}
	}
	return polynomial{}
}

func (p polynomial) one() uint64 { return 1 << (p.bits - 1) }

// multiply returns the product of a and b modulo p, without carries, as CRCs calculate.
func (p polynomial) multiply(a, b uint64) (product uint64) {
	for i := p.bits - 1; i >= 0; i-- {
		product ^= b * (a >> i & 1)
		b = b>>1 ^ p.terms*(b&1) // times x
	}
	return product
}

// squares returns x^(8 * 2^i) for each bit i of a size.
func (p polynomial) squares() []uint64 {
	squares := make([]uint64, 63)
	squares[0] = p.one() >> 8
	for i := 1; i < len(squares); i++ {
		squares[i] = p.multiply(squares[i-1], squares[i-1])
	}
	return squares
}

// power returns x^(8*size), the factor that moves a CRC past size bytes. It needs the result of p.squares.
func (p polynomial) power(squares []uint64, size int64) uint64 {
	power := p.one()
	for i, square := range squares {
		if size>>i&1 == 1 {
			power = p.multiply(power, square)
		}
	}
	return power
}
