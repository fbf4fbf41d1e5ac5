package picture

import (
	"encoding/binary"
	"image"
	"image/draw"
)

// tiffOrientation returns the EXIF orientation, tag 0x0112, from the first directory of a TIFF header. It returns
// 1, upright, if there is no valid one.
func tiffOrientation(b []byte) int {
	var order binary.ByteOrder = binary.LittleEndian
	if len(b) < 8 {
		return 1
	}
	if string(b[:2]) == "MM" {
		order = binary.BigEndian
	}
	at := uint64(order.Uint32(b[4:]))
	if at+2 > uint64(len(b)) {
		return 1
	}
	entries := b[at+2:]
	for n := order.Uint16(b[at:]); n > 0 && len(entries) >= 12; n-- {
		if order.Uint16(entries) == 0x0112 {
			if o := int(order.Uint16(entries[8:])); o >= 1 && o <= 8 {
				return o
			}
			return 1
		}
		entries = entries[12:]
	}
	return 1
}

// displayedSize returns the size at which an image of w by h is displayed.
func displayedSize(w, h, orientation int) (int, int) {
	if orientation > 4 {
		return h, w
	}
	return w, h
}

// storedRect returns where the part r of the displayed image lies in the stored one, of w
// by h.
func storedRect(r image.Rectangle, orientation, w, h int) image.Rectangle {
	inverse := [...]int{0, 1, 2, 3, 4, 5, 8, 7, 6}[orientation]
	w, h = displayedSize(w, h, orientation)
	x1, y1 := displayedPoint(inverse, r.Min.X, r.Min.Y, w, h)
	x2, y2 := displayedPoint(inverse, r.Max.X-1, r.Max.Y-1, w, h)
	return image.Rect(min(x1, x2), min(y1, y2), max(x1, x2)+1, max(y1, y2)+1)
}

// applyOrientation turns and mirrors an image that was stored with an EXIF orientation.
func applyOrientation(img image.Image, orientation int) image.Image {
	if orientation == 1 {
		return img
	}
	r := img.Bounds()
	w, h := r.Dx(), r.Dy()
	from := image.NewNRGBA(image.Rect(0, 0, w, h))
	draw.Draw(from, from.Bounds(), img, r.Min, draw.Src)
	width, height := displayedSize(w, h, orientation)
	to := image.NewNRGBA(image.Rect(0, 0, width, height))
	for y := range h {
		for x := range w {
			tx, ty := displayedPoint(orientation, x, y, w, h)
			copy(to.Pix[to.PixOffset(tx, ty):], from.Pix[from.PixOffset(x, y):][:4])
		}
	}
	return to
}

// displayedPoint returns where the pixel at x, y of a stored image of w by h is
// displayed.
func displayedPoint(orientation, x, y, w, h int) (int, int) {
	switch orientation {
	case 1:
		return x, y
	case 2:
		return w - 1 - x, y
	case 3:
		return w - 1 - x, h - 1 - y
	case 4:
		return x, h - 1 - y
	case 5:
		return y, x
	case 6:
		return h - 1 - y, x
	case 7:
		return h - 1 - y, w - 1 - x
	}
	return y, w - 1 - x // 8
}
