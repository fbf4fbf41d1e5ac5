package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"weedd/daemon/s3/upkeep/declaration"
	"weedd/volume"
	"weedd/volume/base/textfile"
)

// The text of s3.declaration does not pass viper, which would change the case of the names in it.
const declarationKey = "s3.declaration"

// ReadDeclaration returns all keys and buckets that s declares, with their secrets, or else all mistakes.
func (s S3) ReadDeclaration() (d declaration.Declaration, err error) {
	if d.Buckets, err = declaration.ParseBuckets(s.Buckets); err != nil {
		return d, fmt.Errorf("s3.buckets: %w", err)
	}
	if s.AccessKey != "" {
		d.Key, _ = declaration.NewKey(s.AccessKey, "") // it is checked with its secret
		d.Key.Admin = s.Admin
	}
	doc, err := s.readDocument()
	if err == nil {
		err = d.Add(doc)
	}
	if err != nil {
		return declaration.Declaration{}, fmt.Errorf("%s: %w", declarationKey, err)
	}
	d.LikeMinIO = s.LikeMinIO
	// The secrets come last, since whoever only checks the configuration may be unable to read them.
	if err := s.readSecrets(&d); err != nil {
		return declaration.Declaration{}, err
	}
	return d, nil
}

func (s S3) readSecrets(d *declaration.Declaration) (err error) {
	if d.Key != nil {
		d.Key.Secret, err = s.ReadSecret()
		if err == nil {
			_, err = declaration.NewKey(s.AccessKey, d.Key.Secret)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", secretFileKey, err)
		}
	}
	for i := range d.Keys {
		key := &d.Keys[i]
		key.Secret, err = textfile.ReadSecret(s.besideDeclaration(key.SecretFile))
		if err == nil {
			_, err = declaration.NewKey("any", key.Secret)
		}
		if err != nil {
			return fmt.Errorf("%s: key %q: secret_file: %w", declarationKey, key.Name, cmp.Or(errors.Unwrap(err), err)) // without the path, which may be the secret itself
		}
	}
	return nil
}

// declarationFile returns the path in s3.declaration; "" if that is the text itself.
func (s S3) declarationFile() string {
	if strings.Contains(s.Declaration, "\n") {
		return ""
	}
	return s.Declaration
}

// besideDeclaration lets a relative path begin in the directory of the declaration's file.
func (s S3) besideDeclaration(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(s.declarationFile()), path)
}

// readDocument reads s3.declaration, and the policies that are in files of their own.
func (s S3) readDocument() (doc declaration.Document, err error) {
	text := []byte(s.Declaration)
	if path := s.declarationFile(); path != "" {
		if text, err = textfile.Read(path); err != nil {
			return doc, err
		}
	}
	if err := toml.NewDecoder(bytes.NewReader(text)).DisallowUnknownFields().Decode(&doc); err != nil {
		return doc, explainDocument(err)
	}
	for _, key := range doc.Keys {
		for name, policy := range key.Policies {
			if key.Policies[name], err = s.readPolicy(policy); err != nil {
				return doc, fmt.Errorf("key %.80q: policy %.80q is neither JSON nor a file: %w", key.Name, name, err)
			}
		}
	}
	for i, b := range doc.Buckets {
		if doc.Buckets[i].Every, err = ParseDuration(cmp.Or(b.ExpectEvery, "0")); err != nil {
			return doc, fmt.Errorf("bucket %.80q: expect_every: %.80q %w", b.Name, b.ExpectEvery, err)
		}
	}
	for i, p := range doc.Policies {
		if doc.Policies[i].Document, err = s.readPolicy(p.Document); err != nil {
			return doc, fmt.Errorf("policy %.80q: document is neither JSON nor a file: %w", p.Name, err)
		}
	}
	return doc, nil
}

// readPolicy returns a policy that is given as its JSON, or as a file.
func (s S3) readPolicy(given string) (string, error) {
	if strings.HasPrefix(strings.TrimSpace(given), "{") {
		return given, nil
	}
	text, err := textfile.Read(s.besideDeclaration(given))
	return string(text), err
}

// explainDocument words an error of the decoder for the operator. It quotes no value.
func explainDocument(err error) (explained error) {
	if unknown, ok := errors.AsType[*toml.StrictMissingError](err); ok {
		for _, e := range unknown.Errors {
			line, _ := e.Position()
			name := e.Key()[len(e.Key())-1]
			hint := cmp.Or(fieldsOfTable[e.Key()[0]], "each field belongs below [[keys]], [[buckets]], [[policies]] or [[groups]]")
			explained = errors.Join(explained, fmt.Errorf("line %d: unknown field %s; %s", line, volume.Clip(name), hint))
		}
		return explained
	}
	e, ok := errors.AsType[*toml.DecodeError](err)
	if !ok {
		return err
	}
	line, _ := e.Position()
	if strings.HasPrefix(e.Error(), "toml: cannot ") { // it goes on with the types of Go
		return fmt.Errorf("line %d has the wrong kind of value; write text in quotes, a list in brackets, true and numbers without either, and begin each key with [[keys]]", line)
	}
	return fmt.Errorf("line %d is not valid TOML (%s)", line, strings.TrimPrefix(e.Error(), "toml: "))
}

// fieldsOfTable has the end of the complaint about an unknown field, by the table that it is in.
var fieldsOfTable = map[string]string{
	"keys":     "a key has name, access_key, secret_file, admin, create_buckets, request_limit, read, write, own, policies, attach and groups",
	"policies": "a policy has name and document",
	"groups":   "a group has name and attach; each member names it in groups",
	"buckets": "a bucket has name, anonymous, versioning, cors, expect_every and expect_prefix; " +
		"a CORS rule has id, origins, methods, headers, expose_headers and max_age_seconds",
}
