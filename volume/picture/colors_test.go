package picture

import (
	"bytes"
	"encoding/base64"
	"image"
	"image/color"
	"image/gif"
	"testing"
)

var (
	black   = color.NRGBA{0, 0, 0, 255}
	white   = color.NRGBA{255, 255, 255, 255}
	red     = color.NRGBA{255, 0, 0, 255}
	nothing = color.NRGBA{}
)

// wantStripes edits data, and compares the middles of the equally wide stripes of the result.
func wantStripes(t *testing.T, why string, data []byte, e Edit, f Format, want ...color.NRGBA) {
	t.Helper()
	out, err := e.Apply(data, f)
	if err != nil {
		t.Fatalf("%s, %v: %v", why, e, err)
	}
	img, _, err := image.Decode(bytes.NewReader(out))
	if err != nil {
		t.Fatalf("%s, %v: %v", why, e, err)
	}
	r := img.Bounds()
	far := func(a, b uint8) bool { return max(a, b)-min(a, b) > 6 }
	for i, w := range want {
		c := color.NRGBAModel.Convert(img.At(r.Min.X+r.Dx()*(2*i+1)/(2*len(want)), r.Min.Y+r.Dy()/2)).(color.NRGBA)
		if far(c.A, w.A) || w.A > 0 && (far(c.R, w.R) || far(c.G, w.G) || far(c.B, w.B)) {
			t.Errorf("%s, %v: stripe %d is %v, want %v", why, e, i, c, w)
		}
	}
}

// stripes returns an image whose stripes are 32 pixels wide and have those colours.
func stripes(colors ...color.Color) *image.Paletted {
	img := image.NewPaletted(image.Rect(0, 0, 32*len(colors), 32), colors)
	for i := range img.Pix {
		img.Pix[i] = uint8(i % img.Stride / 32)
	}
	return img
}

func TestTransparencyStaysOrBecomesWhite(t *testing.T) {
	t.Parallel()
	logo := stripes(red, black, nothing)
	var trimmed bytes.Buffer // as optimizers store it
	if err := gif.EncodeAll(&trimmed, &gif.GIF{
		Image: []*image.Paletted{logo.SubImage(image.Rect(0, 0, 64, 32)).(*image.Paletted)}, Delay: []int{0}, Config: image.Config{Width: 96, Height: 32},
	}); err != nil {
		t.Fatal(err)
	}
	for _, e := range []Edit{{Width: 48}, {Y1: 8, X2: 96, Y2: 24}} {
		for why, data := range map[string][]byte{"a GIF": encoded(t, GIF, logo), "a trimmed GIF": trimmed.Bytes(), "a PNG": encoded(t, PNG, logo)} {
			wantStripes(t, why+" as GIF", data, e, GIF, red, black, nothing)
			wantStripes(t, why+" as PNG", data, e, PNG, red, black, nothing)
			wantStripes(t, why+" as JPEG", data, e, JPEG, red, black, white)
		}
		veiled := encoded(t, PNG, stripes(color.NRGBA{255, 0, 0, 192}, color.NRGBA{0, 0, 0, 64}, nothing))
		wantStripes(t, "veils as GIF", veiled, e, GIF, red, nothing, nothing)
		wantStripes(t, "veils as JPEG", veiled, e, JPEG, color.NRGBA{255, 63, 63, 255}, color.NRGBA{191, 191, 191, 255}, white)
	}
}

// cwebp made both files of four stripes, and the colours are those that dwebp finds in them.
func TestLossyWebPKeepsItsContrast(t *testing.T) {
	t.Parallel()
	for text, last := range map[string]color.NRGBA{
		"UklGRl4AAABXRUJQVlA4IFIAAADQAwCdASpAABAAPm0skkWkIqGYBABABsSgYoAKcO4L4BvAASWRz4AA/v6lbv1ddnbVK//qyXdg//+0s/aWftLPoNcgjPyA/8gP/ID/x+gzFgAA": {0, 0, 253, 255},
		"UklGRowAAABXRUJQVlA4WAoAAAAQAAAAPwAADwAAQUxQSBMAAAABDzD/ERFCLJjkLz2C/oj+B1BfAFZQOCBSAAAA0AMAnQEqQAAQAD5tLJJFpCKhmAQAQAbEoGKACnDuC+AbwAEl" +
			"kc+AAP7+pW79XXZ21Sv/6sl3YP//tLP2ln7Sz6DXIIz8gP/ID/yA/8foMxYAAA==": nothing,
	} {
		data, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range []Edit{{Width: 32}, {X2: 64, Y2: 8}} {
			wantStripes(t, "WebP", data, e, "", black, white, color.NRGBA{200, 29, 30, 255}, last)
		}
	}
	grey := color.NRGBA{16, 16, 16, 255}
	wantStripes(t, "JPEG has the full range already", encoded(t, JPEG, stripes(grey, white)), Edit{Width: 32}, "", grey, white)
}
