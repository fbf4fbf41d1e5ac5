package customerkey

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
)

func counting() (secret [Size]byte) {
	for i := range secret {
		secret[i] = byte(i)
	}
	return secret
}

// Python's hmac and "openssl enc -aes-256-ctr" have computed these values from FORMATS.md.
func TestTheExampleOfTheFormat(t *testing.T) {
	const (
		check    = "94a776d560083efcb300e9b4230d5865"
		stored   = "393f1a09d5264747df4903fe5d34f327b549435c"
		disguise = "14cbf939fa6365491e1377cfa01d279b"
		plain    = "hello, this is weedd"
	)
	key, text := New(counting()), strings.Repeat("aa", 16)+check+strings.Repeat("bb", 16)
	var stamp Stamp
	if err := stamp.UnmarshalText([]byte(text)); err != nil || !key.Passes(stamp.Check) {
		t.Fatalf("the key does not pass %+v: %v", stamp, err)
	}
	if again, _ := stamp.MarshalText(); string(again) != text {
		t.Errorf("the stamp is written as %s", again)
	}
	for offset := range len(plain) {
		got, _ := hex.DecodeString(stored[2*offset:])
		key.Decrypter(stamp, int64(offset)).XORKeyStream(got, got)
		if string(got) != plain[offset:] {
			t.Errorf("from byte %d: %q", offset, got)
		}
	}
	if got := key.Disguise("5d41402abc4b2a76b9719d911017c592"); got != disguise {
		t.Errorf("the disguise is %s", got)
	}
	page, err := os.ReadFile("../../../docs/internals/FORMATS.md")
	for _, value := range []string{check, stored, disguise, plain} {
		if !bytes.Contains(page, []byte(value)) {
			t.Errorf("FORMATS.md lacks %s: %v", value, err)
		}
	}
}

// Rule N28.
func TestNoTwoPartsShareAStreamAndNoTwoObjectsACheck(t *testing.T) {
	key, seen := New(counting()), map[string]bool{}
	check := key.NewCheck()
	for range 100 {
		stream := make([]byte, 16)
		stamp, cipher := key.NewPart(check)
		cipher.XORKeyStream(stream, stream)
		other := key.NewCheck()
		if seen[string(stream)] || seen[string(other.Value[:])] || stamp.Check != check {
			t.Fatalf("%x or %+v is repeated", stream, other)
		}
		seen[string(stream)], seen[string(other.Value[:])] = true, true
	}
	if New([Size]byte{1}).Passes(check) || key.Passes(Check{}) {
		t.Error("another key passes")
	}
}

func TestAKeyCannotBePrinted(t *testing.T) {
	key := New([Size]byte([]byte(strings.Repeat("S", Size))))
	//lint:ignore SA9005 the test is that nothing can be marshaled
	asJSON, _ := json.Marshal(key)
	if text := fmt.Sprintf("%v %+v %#v %s", key, *key, *key, asJSON); strings.Contains(text, "SS") || strings.Contains(text, "83 83") || strings.Contains(text, "0x53,") {
		t.Error(text)
	}
}

func TestFilesOfKeys(t *testing.T) {
	raw, words := counting(), "thirty-two characters of a text!"
	binary, spelled := New(raw).MD5(), New([Size]byte([]byte(words))).MD5()
	inBase64 := base64.StdEncoding.EncodeToString(raw[:])
	for file, want := range map[string]string{
		string(raw[:]):                     binary,
		inBase64 + "\n":                    binary,
		strings.TrimSuffix(inBase64, "="):  binary,
		hex.EncodeToString(raw[:]) + " \n": binary,
		words:                              spelled,
		words + "\r\n":                     spelled,
		"\ufeff# old\n" + words + "\n\n" + inBase64: spelled + binary,
		"":                           "no key",
		"short\n":                    "line 1 is not a key",
		words + "\n" + "x":           "line 2 is not a key",
		string(raw[1:]) + "\xff\xfe": "not the 32 of a key",
	} {
		keys, err := ParseFile([]byte(file))
		got := ""
		for _, key := range keys {
			got += key.MD5()
		}
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %s, %v", file, got, err)
		}
	}
}
