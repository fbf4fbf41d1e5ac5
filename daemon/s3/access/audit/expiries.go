package audit

import (
	"context"
	"errors"
	"fmt"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

// Expiries returns a store that adds a line to log for each version and upload that lifecycle rules
// delete through it.
func Expiries(store metadata.Store, log *Log) metadata.Store { return expiries{store, log} }

type expiries struct {
	metadata.Store
	log *Log
}

// Do implements metadata.Store.
func (s expiries) Do(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	result, err := s.Store.Do(ctx, c)
	if c.Expire == nil || !s.log.IsOn() {
		return result, err
	}
	lineOf := func(item metadata.Expiry) Line {
		return Line{Actor: Lifecycle, Operation: "Expire", Bucket: c.Bucket.Name, Object: item.Key, Version: string(item.Version), Upload: item.Upload}
	}
	for _, done := range result.Expired {
		line := lineOf(c.Expire.Items[done.Index])
		line.Status, line.Change = 200, fmt.Sprintf("rule %q, kind %s", done.Rule, done.Kind)
		s.log.Add(line)
	}
	if errors.Is(err, volume.ErrOutcomeUnknown) { // each item may be gone, and no later scan would tell
		for _, item := range c.Expire.Items {
			line := lineOf(item)
			line.Status, line.Error = s3error.InternalError.Status(), string(s3error.InternalError)
			s.log.Add(line)
		}
	}
	return result, err
}
