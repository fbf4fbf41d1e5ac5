package sts

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/base32"
	"encoding/base64"
	"encoding/binary"
	"time"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/positional"
)

// A token is its claims in the encoding of package positional, and then their MAC, in base64 that no URL has to
// escape. One HMAC-SHA512 of the claims, under the secret of their key, is cut into three: that MAC, the session's
// access key, and its secret. The HMAC also covers the key's serial, which no client learns. So a key that is made
// again does not revive its sessions, and whoever has the secret cannot make up a subject or a policy.
const (
	macSize       = 24
	accessKeySize = 10
	maxTokenSize  = 16 << 10 // the longest policy and subject need less
)

var tokenEncoding = base64.RawURLEncoding.Strict()

// claims are what a token says. Masters of different builds read them, so they may only grow at their end.
type claims struct {
	AccessKey string // of the key, and not of the session
	Expires   time.Time
	Session   metadata.Session
	Holder    s3request.Holder
}

// derive returns what follows from encoded claims and their key.
func derive(encoded []byte, key *metadata.Key) (mac []byte, accessKey, secret string) {
	h := hmac.New(sha512.New, []byte(key.Secret))
	h.Write(binary.BigEndian.AppendUint64([]byte("weedd session\x00"), key.Serial))
	h.Write(encoded)
	sum := h.Sum(nil)
	mac, rest := sum[:macSize], sum[macSize:]
	return mac, "ASIA" + base32.StdEncoding.EncodeToString(rest[:accessKeySize]), base64.StdEncoding.EncodeToString(rest[accessKeySize:])
}

func (c *claims) credentials(key *metadata.Key) Credentials {
	encoded := positional.Append(nil, c)
	mac, accessKey, secret := derive(encoded, key)
	return Credentials{AccessKey: accessKey, Secret: secret, Token: tokenEncoding.EncodeToString(append(encoded, mac...)), Expires: c.Expires, KeyName: key.Name}
}

// Token is the token of a session. Nothing that it claims is proven until Secret succeeds.
type Token struct {
	claims
	encoded, mac []byte
}

// ParseToken reads a token. It refuses one that has expired.
func ParseToken(text string, now time.Time) (*Token, error) {
	if len(text) > maxTokenSize {
		return nil, errNoToken()
	}
	data, err := tokenEncoding.DecodeString(text)
	if err != nil || len(data) < macSize || tokenEncoding.EncodedLen(len(data)) != len(text) { // the decoder skips line ends
		return nil, errNoToken()
	}
	t := &Token{encoded: data[:len(data)-macSize], mac: data[len(data)-macSize:]}
	if positional.Decode(t.encoded, &t.claims) != nil || t.AccessKey == "" {
		return nil, errNoToken()
	}
	if !now.Before(t.Expires) {
		return nil, s3error.New(s3error.ExpiredToken, "The session has expired at %s, and the server's time is %s.", t.Expires.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return t, nil
}

func errNoToken() error {
	return s3error.New(s3error.InvalidToken, "The session token is not one of weedd's. To sign with an access key and its secret alone, unset AWS_SESSION_TOKEN.")
}

// Secret returns the secret of the session with this access key, if key has made the token for it.
func (t *Token) Secret(key *metadata.Key, accessKey string) (string, error) {
	mac, ownAccessKey, secret := derive(t.encoded, key)
	switch {
	case !hmac.Equal(mac, t.mac):
		return "", s3error.New(s3error.InvalidToken, "The session has ended because its key was replaced, or its token was altered.")
	case accessKey != ownAccessKey:
		return "", s3error.New(s3error.InvalidToken, "The session token belongs to another access key. To sign with an access key alone, unset AWS_SESSION_TOKEN.")
	}
	return secret, nil
}
