package metadata

import (
	"slices"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/seal"
)

// NeededKeys returns the ids of the active key, and of all that blobs or secrets are sealed with.
func (s *Summary) NeededKeys() (ids []seal.KeyID) {
	for _, use := range s.KeysInUse {
		ids = append(ids, use.ID)
	}
	if !s.ActiveKey.IsZero() && !slices.Contains(ids, s.ActiveKey) {
		ids = append(ids, s.ActiveKey)
	}
	return ids
}

// hasSecret reports whether k brings a secret, plain or sealed.
func (k Key) hasSecret() bool { return k.Secret != "" || k.Sealed != "" }

// withoutSecret returns k as listings show it.
func (k Key) withoutSecret() Key {
	k.Secret, k.Sealed, k.Further = "", "", slices.Clone(k.Further)
	for i := range k.Further {
		k.Further[i].Secret, k.Further[i].Sealed = "", ""
	}
	return k
}

// checkSecretSealed refuses a new secret unless it is sealed with the active key, or is plain while there is
// none (rule N17).
func (s *state) checkSecretSealed(k Key) error {
	if k.Sealed.Key() != s.ActiveKey || (k.Sealed == "") != s.ActiveKey.IsZero() || k.Sealed != "" && k.Secret != "" {
		return s3error.New(s3error.ServiceUnavailable, "The secret is not sealed with the store's active key, which may have changed just now. Try again.")
	}
	return nil
}

// countSecrets counts the secrets of a key that gets its row, with n = 1, or that loses it, with n = -1.
func (uses *KeyUses) countSecrets(k Key, n int64) {
	for _, a := range k.AllAccessKeys() {
		uses.add(KeyUse{ID: a.Sealed.Key(), Secrets: n})
	}
}

// resealSecret stores the same secret under the active key. The serial stays, and shows that the secret has
// not changed since the sender opened it.
func resealSecret(w *writer, resealed Key) error {
	key, a, found := w.keyByAccessKey(resealed.AccessKey)
	switch {
	case !found || a.Serial != resealed.Serial:
		return unknownAccessKey()
	case resealed.Sealed == "":
		return ErrEncryptionOff()
	}
	if err := w.state.checkSecretSealed(resealed); err != nil {
		return err
	}
	a.Secret, a.Sealed = "", resealed.Sealed
	storeKey(w, key, key.withChanged(a))
	return nil
}
