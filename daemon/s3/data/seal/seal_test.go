package seal_test

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"weedd/daemon/s3/data/seal"
	"weedd/volume"
)

const (
	hexKey    = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
	base64Key = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
	otherKey  = "ffeeddccbbaa99887766554433221100ffeeddccbbaa99887766554433221100"
	frame     = seal.FrameSize
	stored    = frame + 16
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func parse(text string) (*seal.Keys, *seal.Key) {
	keys := must(seal.ParseKeys([]byte(text)))
	return keys, must(keys.Get(keys.IDs()[0]))
}

func randomBytes(seed byte, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

// open feeds an Opener the stored bytes that it asks for, as far as there are any, in pieces of this size.
func open(keys *seal.Keys, stamp seal.Stamp, sealed []byte, size, offset, length int64, piece int) ([]byte, error) {
	var out bytes.Buffer
	o, err := keys.NewOpener(&out, stamp, size, offset, length)
	if err != nil {
		return nil, err
	}
	from, n := o.Stored()
	have := int64(len(sealed))
	for p := range slices.Chunk(sealed[min(from, have):min(from+n, have)], piece) {
		if _, err = o.Write(p); err != nil {
			break
		}
	}
	return out.Bytes(), errors.Join(err, o.Close())
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	want, _ := parse(hexKey + "\n" + otherKey)
	utf16LE := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(base64Key + "\r\n" + otherKey + "\r\n")) {
		utf16LE = append(utf16LE, byte(unit), byte(unit>>8))
	}
	for name, file := range map[string]string{
		"base64 and upper case": base64Key + "\n" + strings.ToUpper(otherKey) + "\n",
		"comments and spaces":   "# Schlüssel\n\n  " + hexKey + "  # since May\n\t" + otherKey + "#new",
		"Notepad":               "\ufeff" + hexKey + "\r\n" + otherKey + "\r\n",
		"PowerShell":            string(utf16LE),
		"a key twice":           hexKey + "\n" + otherKey + "\n" + base64Key,
	} {
		if keys, err := seal.ParseKeys([]byte(file)); err != nil || !slices.Equal(keys.IDs(), want.IDs()) {
			t.Errorf("%s: %v, %v; want %v", name, keys.IDs(), err, want.IDs())
		}
	}
	for file, want := range map[string]string{
		"":                          "has no key",
		"# " + hexKey:               "has no key",
		hexKey[:32]:                 "line 1 is not a key",
		hexKey[:63] + "g":           "line 1 is not a key",
		"\n" + hexKey + otherKey:    "line 2 is not a key", // appended to a file without a last newline
		hexKey + "\ncorrect horse":  "line 2 is not a key",
		hexKey[:30] + "\x00":        "zero bytes",
		base64Key + " " + base64Key: "line 1 is not a key",
	} {
		_, err := seal.ParseKeys([]byte(file))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), hexKey[:12]) || strings.Contains(err.Error(), "horse") {
			t.Errorf("%q: %v; want %q, and nothing of the file", file, err, want)
		}
	}
}

func TestKeysNeverPrint(t *testing.T) {
	keys, key := parse(hexKey)
	var out bytes.Buffer
	for _, v := range []any{keys, *keys, key, *key, struct{ key seal.Key }{*key}} {
		fmt.Fprintf(&out, "%v %+v %#v %s %x %d %q\n", v, v, v, v, v, v, v)
		out.Write(must(json.Marshal(v)))
		slog.New(slog.NewJSONHandler(&out, nil)).Info("", "key", v)
	}
	_, err := seal.ParseKeyID(hexKey)
	fmt.Fprint(&out, err)
	for _, spelling := range []string{hexKey[:16], base64Key[:12], "1 2 3 4 5 6", "0x1, 0x2, 0x3, 0x4", "\x01\x02\x03\x04\x05"} {
		if strings.Contains(out.String(), spelling) {
			t.Errorf("the key is printed as %q:\n%s", spelling, &out)
		}
	}
}

// derive and readByThePage follow FORMATS.md, and share no code with the package.
func derive(key, salt []byte, info string) []byte {
	extract := hmac.New(sha256.New, salt)
	extract.Write(key)
	expand := hmac.New(sha256.New, extract.Sum(nil))
	expand.Write([]byte(info + "\x01"))
	return expand.Sum(nil)
}

func gcm(key []byte) cipher.AEAD { return must(cipher.NewGCM(must(aes.NewCipher(key)))) }

func readByThePage(key, salt, sealed []byte) (plain []byte) {
	aead := gcm(derive(key, salt, "weedd blob"))
	for number := 0; len(sealed) > 0; number++ {
		n := min(65552, len(sealed))
		nonce := []byte{10: byte(number), 11: 0}
		if n == len(sealed) {
			nonce[11] = 1
		}
		plain, sealed = must(aead.Open(plain, nonce, sealed[:n], nil)), sealed[n:]
	}
	return plain
}

func TestAReaderFromThePageOpensBlobsAndSecrets(t *testing.T) {
	_, key := parse(hexKey)
	raw := must(hex.DecodeString(hexKey))
	if want := hex.EncodeToString(derive(raw, nil, "weedd key id")[:8]); key.ID().String() != want {
		t.Errorf("the id is %s; want %s", key.ID(), want)
	}
	for _, size := range []int{1, frame - 1, frame, frame + 1, 3 * frame, 3*frame + 7} {
		plain := randomBytes(1, size)
		stamp, sealed := key.Seal(slices.Clone(plain))
		if !bytes.Equal(readByThePage(raw, stamp.Salt[:], sealed), plain) {
			t.Errorf("%d bytes come back changed", size)
		}
		if n := int64(len(sealed)); n != seal.StoredSize(int64(size)) || seal.PlainSize(n) != int64(size) {
			t.Errorf("%d bytes take %d; StoredSize says %d, and PlainSize %d", size, n, seal.StoredSize(int64(size)), seal.PlainSize(n))
		}
	}
	id, encoded, _ := strings.Cut(string(key.SealSecret("open sesame", "AKIA1")), ":")
	box := must(base64.StdEncoding.DecodeString(encoded))
	secret := must(gcm(derive(raw, box[:16], "weedd secret")).Open(nil, make([]byte, 12), box[16:], []byte("AKIA1")))
	if id != key.ID().String() || string(secret) != "open sesame" {
		t.Errorf("the secret is %q, of key %s", secret, id)
	}
}

// Another implementation of HKDF and GCM has made these.
func TestTheExamplesOnThePageOpen(t *testing.T) {
	const (
		id     = "932af54e1571565c"
		blob   = "7e44b277bf8cffdd89e0dc7a5a9d7da0bbcd870a00"
		secret = id + ":qqqqqqqqqqqqqqqqqqqqqsfv7mS3zXZpGsXTWmd/s8FyMzzubQ=="
	)
	page := string(must(os.ReadFile("../../../../daemon/docs/internals/FORMATS.md")))
	if !strings.Contains(page, id) || !strings.Contains(page, blob) {
		t.Error("the page has another example")
	}
	keys, _ := parse(hexKey)
	stamp := seal.Stamp{Key: must(seal.ParseKeyID(id)), Salt: seal.Salt(bytes.Repeat([]byte{0xaa}, 16))}
	if got, err := open(keys, stamp, must(hex.DecodeString(blob)), 5, 0, 5, 100); string(got) != "hello" || err != nil {
		t.Errorf("the blob is %q, %v", got, err)
	}
	if got, err := keys.OpenSecret(secret, "AKIA1"); got != "hello" || err != nil {
		t.Errorf("the secret is %q, %v", got, err)
	}
}

func TestEveryRangeAtTheBoundariesOfFramesOpens(t *testing.T) {
	keys, key := parse(hexKey)
	for _, size := range []int64{1, frame, 2*frame + 1, 4*frame + 1} {
		plain := randomBytes(2, int(size))
		memory := append(make([]byte, 0, seal.StoredSize(size)), plain...)
		stamp, sealed := key.Seal(memory)
		if &sealed[0] != &memory[0] {
			t.Errorf("%d bytes are not sealed in place", size)
		}
		edges := []int64{0, 1, frame - 1, frame, frame + 1, 2*frame - 1, 2 * frame, 2*frame + 1, 3 * frame, 3*frame + 1, 4*frame + 1}
		for i, from := range edges {
			for _, to := range edges[i+1:] {
				for _, piece := range []int{1000, frame, stored, 3 * stored} {
					got, err := open(keys, stamp, sealed, size, from, to-from, piece)
					if to > size && !errors.Is(err, volume.ErrBadRequest) || to <= size && (err != nil || !bytes.Equal(got, plain[from:to])) {
						t.Fatalf("bytes %d to %d of %d, in pieces of %d: %d bytes, %v", from, to, size, piece, len(got), err)
					}
				}
			}
		}
	}
}

type writeSizes []int

func (s *writeSizes) Write(p []byte) (int, error) {
	*s = append(*s, len(p))
	return len(p), nil
}

func TestFramesArePassedOnInPairs(t *testing.T) {
	keys, key := parse(hexKey)
	stamp, sealed := key.Seal(make([]byte, 5*frame))
	var got writeSizes
	o := must(keys.NewOpener(&got, stamp, 5*frame, 10, 5*frame-20))
	must(o.Write(sealed))
	if want := []int{2*frame - 10, 2 * frame, frame - 10}; o.Close() != nil || !slices.Equal(got, want) {
		t.Errorf("the writes have %v bytes, want %v", got, want)
	}
}

func TestChangedBytesAreNeverPassedOn(t *testing.T) {
	keys, key := parse(hexKey)
	plain := randomBytes(3, 3*frame)
	stamp, sealed := key.Seal(slices.Clone(plain))
	_, twin := key.Seal(slices.Clone(plain))
	flipped := func(at int) []byte {
		b := slices.Clone(sealed)
		b[at] ^= 1
		return b
	}
	for name, c := range map[string]struct {
		sealed       []byte
		size, intact int64
	}{
		"the first byte is flipped":       {flipped(0), 3 * frame, 0},
		"a tag is flipped":                {flipped(2*stored - 1), 3 * frame, frame},
		"two frames are swapped":          {slices.Concat(sealed[stored:2*stored], sealed[:stored], sealed[2*stored:]), 3 * frame, 0},
		"a frame is of another blob":      {slices.Concat(sealed[:stored], twin[stored:]), 3 * frame, frame},
		"it is another blob":              {twin, 3 * frame, 0},
		"the last byte is cut":            {sealed[:len(sealed)-1], 3 * frame, 2 * frame},
		"the last frame is cut":           {sealed[:2*stored], 3 * frame, 2 * frame},
		"it is cut, and so is its length": {sealed[:2*stored], 2 * frame, frame},
	} {
		got, err := open(keys, stamp, c.sealed, c.size, 0, c.size, 5000)
		if !errors.Is(err, seal.ErrNotAuthentic) || !errors.Is(err, volume.ErrCorrupt) || !bytes.Equal(got, plain[:c.intact]) {
			t.Errorf("%s: %d bytes and %v; want the first %d, and damage", name, len(got), err, c.intact)
		}
	}
}

func TestAMissingKeyIsNamedAndIsNoDamage(t *testing.T) {
	_, key := parse(hexKey)
	others, _ := parse(otherKey)
	stamp, sealed := key.Seal([]byte("hello"))
	for _, keys := range []*seal.Keys{others, nil} {
		_, blobErr := open(keys, stamp, sealed, 5, 0, 5, 100)
		_, secretErr := keys.OpenSecret(key.SealSecret("secret", "owner"), "owner")
		for _, err := range []error{blobErr, secretErr} {
			missing, ok := errors.AsType[*seal.MissingKeyError](err)
			if !ok || missing.ID != key.ID() || !strings.Contains(err.Error(), key.ID().String()) || volume.Code(err) != volume.Code(volume.ErrUnavailable) {
				t.Errorf("got %v; want that key %s is missing", err, key.ID())
			}
		}
	}
}

func TestASecretOpensOnlyUnchangedAndForItsOwner(t *testing.T) {
	keys, key := parse(hexKey)
	sealed := key.SealSecret("open sesame", "anna")
	if got, err := keys.OpenSecret(sealed, "anna"); got != "open sesame" || err != nil || sealed.Key() != key.ID() {
		t.Errorf("got %q and %v, of key %s", got, err, sealed.Key())
	}
	if again := key.SealSecret("open sesame", "anna"); again == sealed {
		t.Error("two sealings have the same salt")
	}
	for s, owner := range map[seal.Secret]string{sealed: "bob", sealed[:len(sealed)-4]: "anna", sealed[:21]: "anna", sealed[1:]: "anna", "": "anna"} {
		if got, err := keys.OpenSecret(s, owner); got != "" || !errors.Is(err, seal.ErrNotAuthentic) {
			t.Errorf("%q for %s: %q, %v", s, owner, got, err)
		}
	}
}

// FuzzOpener overwrites and cuts a sealed blob. Whatever comes out must be the start of the range, and all
// of it unless there is an error.
func FuzzOpener(f *testing.F) {
	keys, key := parse(hexKey)
	plain := randomBytes(4, 2*frame+100)
	stamp, sealed := key.Seal(slices.Clone(plain))
	f.Add(uint32(0), uint32(len(plain)), uint16(999), uint32(0), []byte{}, uint32(0))
	f.Add(uint32(frame-1), uint32(2), uint16(0), uint32(stored), []byte("damage"), uint32(0))
	f.Add(uint32(2*frame), uint32(99), uint16(65535), uint32(0), []byte{}, uint32(1))
	f.Fuzz(func(t *testing.T, from, length uint32, piece uint16, at uint32, patch []byte, cut uint32) {
		start := int(from) % len(plain)
		want := plain[start:min(start+int(length)+1, len(plain))]
		changed := slices.Clone(sealed[:len(sealed)-int(cut)%len(sealed)])
		copy(changed[int(at)%len(changed):], patch)
		got, err := open(keys, stamp, changed, int64(len(plain)), int64(start), int64(len(want)), int(piece)+1)
		if !bytes.HasPrefix(want, got) || (err == nil) != (len(got) == len(want)) || err != nil && bytes.Equal(changed, sealed) {
			t.Errorf("%d bytes of %d came, with %v", len(got), len(want), err)
		}
	})
}

func BenchmarkOpen(b *testing.B) {
	keys, key := parse(hexKey)
	for _, size := range []int64{4 << 10, 2 << 20} {
		stamp, sealed := key.Seal(make([]byte, size))
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.SetBytes(size)
			b.ReportAllocs()
			for b.Loop() {
				o := must(keys.NewOpener(io.Discard, stamp, size, 0, size))
				must(o.Write(sealed))
				must(0, o.Close())
			}
		})
	}
}
