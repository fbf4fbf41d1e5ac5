// Package minioiam turns MinIO's export of its users into keys, named policies and groups that give no more rights than
// these had.
package minioiam

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/minio/miniopolicy"
)

// maxSize bounds the archive, and each file in it. That is enough for more keys than a store can have.
const maxSize = 64 << 20

// assets is what mc admin cluster iam export writes. All maps are by name.
type assets struct {
	policies map[string]miniopolicy.Document
	users    map[string]user
	groups   map[string]group
	accounts map[string]serviceAccount

	userPolicies, groupPolicies map[string]mapping
	stsUsers, stsGroups         map[string]mapping // of LDAP and OpenID Connect

	written     time.Time
	memberships map[string][]string // see groupsOf
}

type user struct{ SecretKey, Status string }

type group struct {
	Status  string
	Members []string
}

type mapping struct {
	Policy string // names, with commas between them
}

type serviceAccount struct {
	Parent, SecretKey, Status string
	Name, Description         string
	Groups                    []string
	Claims                    map[string]any // nil before 2024-09-22
	SessionPolicy             *miniopolicy.Document
	Expiration                *time.Time // never is the year 1 or 1970; nil if it is not known
}

// Read reads an export, and translates it. Its errors quote nothing of the content, which has secrets.
func Read(path string) (*Export, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	a, err := readFile(path, info)
	if err != nil {
		return nil, fmt.Errorf("%s is no usable export of MinIO's users: %w; "+
			"make one with: mc admin cluster iam export ALIAS", path, err)
	}
	return translate(a, &naming{}), nil
}

// Written returns when MinIO made the export.
func (e *Export) Written() time.Time { return e.assets.written }

func readFile(path string, info os.FileInfo) (*assets, error) {
	switch {
	case !info.Mode().IsRegular():
		return nil, errors.New("it is no regular file")
	case info.Size() > maxSize:
		return nil, fmt.Errorf("it has more than %d MiB", maxSize>>20)
	}
	archive, err := zip.OpenReader(path)
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	return readAssets(&archive.Reader)
}

func readAssets(archive *zip.Reader) (*assets, error) {
	var a assets
	files := []struct {
		name     string
		content  any
		optional bool // it has no denials, so no key gets more rights if it is missing
	}{
		{name: "users.json", content: &a.users},
		{name: "policies.json", content: &a.policies},
		{name: "groups.json", content: &a.groups},
		{name: "svcaccts.json", content: &a.accounts},
		{name: "user_mappings.json", content: &a.userPolicies},
		{name: "group_mappings.json", content: &a.groupPolicies},
		{name: "stsuser_mappings.json", content: &a.stsUsers, optional: true},
		{name: "stsgroup_mappings.json", content: &a.stsGroups, optional: true},
	}
	for _, file := range files {
		name := "iam-assets/" + file.name
		switch err := readJSON(archive, name, file.content); {
		case errors.Is(err, os.ErrNotExist) && file.optional:
		case errors.Is(err, os.ErrNotExist):
			return nil, fmt.Errorf("it lacks %s", name)
		case err != nil:
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	if len(a.users) > metadata.MaxKeys || len(a.accounts) > metadata.MaxKeys*metadata.MaxAccessKeysOfKey {
		return nil, fmt.Errorf("it has more users or service accounts than fit into the %d keys of a store",
			metadata.MaxKeys)
	}
	a.written = archive.File[0].Modified.UTC()
	return &a, nil
}

func readJSON(archive *zip.Reader, name string, content any) error {
	file, err := archive.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	if info.Size() > maxSize { // package zip reads no more than that size
		return fmt.Errorf("it has more than %d MiB", maxSize>>20)
	}
	text, err := io.ReadAll(file)
	if err == nil && json.Unmarshal(text, content) != nil { // its error might quote a secret
		return errors.New("it is not the JSON that MinIO writes")
	}
	return err
}
