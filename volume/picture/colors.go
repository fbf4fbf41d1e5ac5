package picture

import (
	"bytes"
	"image"
	"image/color"
	"image/color/palette"
	"image/draw"
	"slices"
)

// decode reads an image as viewers display it.
func decode(data []byte) (image.Image, error) {
	img, _, err := image.Decode(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	switch m := img.(type) {
	case *image.YCbCr:
		if isWebP(data) {
			expandSampleRange(m)
		}
	case *image.NYCbCrA: // only WebP has that
		expandSampleRange(&m.YCbCr)
	case *image.Paletted:
		// The first frame of a GIF may leave out the transparent edges.
		c, _, err := image.DecodeConfig(bytes.NewReader(data))
		if all := image.Rect(0, 0, c.Width, c.Height); err == nil && m.Rect != all {
			canvas := image.NewNRGBA(all)
			draw.Draw(canvas, m.Rect, m, m.Rect.Min, draw.Src)
			return canvas, nil
		}
	}
	return img, nil
}

// expandSampleRange converts the samples of a lossy WebP to the range of image.YCbCr, which is that of JPEG:
// 0 to 255. As in video, their brightness goes from 16 to 235, and their colour from 16 to 240.
func expandSampleRange(m *image.YCbCr) {
	stretch := func(samples []uint8, fixed, to, span float64) {
		var table [256]uint8
		for v := range table {
			table[v] = uint8(min(max((float64(v)-fixed)*255/span+to+0.5, 0), 255))
		}
		for i, v := range samples {
			samples[i] = table[v]
		}
	}
	stretch(m.Y, 16, 0, 219)
	stretch(m.Cb, 128, 128, 224)
	stretch(m.Cr, 128, 128, 224)
}

func isOpaque(img image.Image) bool {
	o, ok := img.(interface{ Opaque() bool })
	return ok && o.Opaque()
}

// onWhite returns img as it looks on a white page. JPEG has no transparency.
func onWhite(img image.Image) image.Image {
	if isOpaque(img) {
		return img
	}
	r := img.Bounds()
	page := image.NewRGBA(r)
	draw.Draw(page, r, image.White, image.Point{}, draw.Src)
	draw.Draw(page, r, img, r.Min, draw.Over)
	return page
}

// forGIF returns img in colours that a GIF can store. There, a pixel is opaque or has the one
// transparent colour.
func forGIF(img image.Image) image.Image {
	if isOpaque(img) {
		return img
	}
	// The transparent colour replaces a dark grey, whose neighbours differ little from it.
	clear := uint8(color.Palette(palette.Plan9).Index(color.Gray{Y: 0x11}))
	r := img.Bounds()
	out := image.NewPaletted(r, slices.Clone(palette.Plan9))
	out.Palette[clear] = color.Transparent
	solid := image.NewNRGBA(r)
	draw.Draw(solid, r, img, r.Min, draw.Src)
	hidden := make([]bool, len(out.Pix))
	for i := range hidden {
		hidden[i], solid.Pix[4*i+3] = solid.Pix[4*i+3] < 0x80, 0xff
	}
	draw.FloydSteinberg.Draw(out, r, solid, r.Min)
	for i, h := range hidden {
		if h {
			out.Pix[i] = clear
		}
	}
	return out
}
