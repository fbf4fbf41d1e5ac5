package minioiam

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/chacha20poly1305"
)

// An encrypted answer has a salt, a byte for the method, the beginning of all nonces, and then sealed pieces. A nonce ends
// with the number of its piece, from 1. A piece's additional data is a flag, and the tag of an empty piece 0.
const (
	saltSize    = 32
	headSize    = saltSize + 1 + 8
	pieceSize   = 16 << 10
	isLastPiece = 0x80
)

// The methods. MinIO chooses by its processor, and the last in a build for FIPS.
const (
	argonWithAES = iota
	argonWithChaCha
	pbkdf2WithAES
)

var errUndecryptable = errors.New("the answer cannot be decrypted")

// decrypt opens an answer that MinIO has encrypted with the caller's secret.
func decrypt(secret string, answer []byte) (plain []byte, _ error) {
	if len(answer) <= headSize {
		return nil, errUndecryptable
	}
	aead, err := cipherFor(answer[saltSize], secret, answer[:saltSize])
	if err != nil {
		return nil, err
	}
	nonce := func(number int) []byte {
		return binary.LittleEndian.AppendUint32(slices.Clone(answer[saltSize+1:headSize]), uint32(number))
	}
	additional := aead.Seal([]byte{0}, nonce(0), nil, nil)
	pieces := slices.Collect(slices.Chunk(answer[headSize:], pieceSize+aead.Overhead()))
	for i, piece := range pieces {
		if i == len(pieces)-1 {
			additional[0] = isLastPiece
		}
		if plain, err = aead.Open(plain, nonce(i+1), piece, additional); err != nil {
			return nil, errUndecryptable
		}
	}
	return plain, nil
}

func cipherFor(method byte, secret string, salt []byte) (_ cipher.AEAD, err error) {
	const keySize = 32
	var key []byte
	switch method {
	case argonWithAES, argonWithChaCha:
		key = argon2.IDKey([]byte(secret), salt, 1, 64<<10, 4, keySize)
	case pbkdf2WithAES:
		key, err = pbkdf2.Key(sha256.New, secret, salt, 8192, keySize)
	default:
		err = errUndecryptable
	}
	if err != nil {
		return nil, err
	}
	if method == argonWithChaCha {
		return chacha20poly1305.New(key)
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}
