package minioiam

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"time"

	"weedd/daemon/s3/minio/miniobody"
	"weedd/daemon/s3/targets/s3client"
)

// Server is MinIO's API for admins.
type Server struct {
	// Ask sends a GET.
	Ask func(ctx context.Context, call string, query url.Values) ([]byte, error)
	// Secret is that with which Ask signs. MinIO encrypts some answers with it.
	Secret string
}

// Fetch returns the users as they are now.
func (s Server) Fetch(ctx context.Context) (*Export, error) {
	answer, err := s.Ask(ctx, "export-iam", nil)
	if s3client.HasCode(err, "InternalError") {
		return nil, fmt.Errorf("%w; MinIO fails like this while a policy has NotAction, "+
			"so write such a policy with Action there, or leave out the users", err)
	}
	if err != nil {
		return nil, err
	}
	archive, err := zip.NewReader(bytes.NewReader(answer), int64(len(answer)))
	if err != nil {
		return nil, fmt.Errorf("the answer is no export: %w", err)
	}
	a, err := readAssets(archive)
	if err != nil {
		return nil, fmt.Errorf("the export is not usable: %w", err)
	}
	return s.Complete(ctx, &Export{assets: a})
}

// Complete returns e with the expiries of its service accounts, which releases before 2024-04-18 do not export.
// An expiry stays unknown if the server refuses to tell it.
func (s Server) Complete(ctx context.Context, e *Export) (*Export, error) {
	for name, account := range e.assets.accounts {
		if account.Expiration != nil {
			continue
		}
		expiration, err := s.askExpiration(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("ask when service account %q expires: %w", name, err)
		}
		account.Expiration = expiration
		e.assets.accounts[name] = account
	}
	return translate(e.assets, &naming{}), nil
}

// askExpiration returns when a service account expires, or the zero time or 1970 if it never does. It returns nil if
// the server refuses for good to tell.
func (s Server) askExpiration(ctx context.Context, account string) (*time.Time, error) {
	encrypted, err := s.Ask(ctx, "info-service-account", url.Values{"accessKey": {account}})
	if refusal, ok := errors.AsType[*s3client.Refusal](err); ok && !refusal.MayPass() {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	answer, err := miniobody.Open(s.Secret, encrypted)
	if err != nil {
		return nil, err
	}
	var info struct{ Expiration time.Time }
	if err := json.Unmarshal(answer, &info); err != nil {
		return nil, err
	}
	return &info.Expiration, nil
}
