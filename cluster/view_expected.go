package cluster

import (
	"fmt"
	"time"
)

// BucketOverdue is the type of the problem that a bucket has not got the upload that it expects.
const BucketOverdue = "bucket-overdue"

// S3Expected describes a bucket that expects uploads.
type S3Expected struct {
	Bucket       string `json:"bucket"`
	EverySeconds int64  `json:"every_seconds"`
	Prefix       string `json:"prefix,omitempty"` // only uploads of such keys count

	LastUpload time.Time `json:"last_upload,omitzero"` // zero if none has come since the prefix was set
	LastKey    string    `json:"last_key,omitempty"`   // the name of the key that sent it; "" for an anonymous client

	Since   time.Time `json:"since"`        // when the present wait began
	Due     time.Time `json:"due,omitzero"` // when it becomes overdue; zero while the bucket is being imported
	Overdue bool      `json:"overdue,omitempty"`
}

// IsOverdueAt reports whether the bucket is overdue at that time, unless an upload comes.
func (e S3Expected) IsOverdueAt(now time.Time) bool { return !e.Due.IsZero() && now.After(e.Due) }

// Period writes a number of seconds as a flag takes it, such as "90m", "24h" or "7d".
func Period(seconds int64) string {
	const minute, hour, day = 60, 3600, 86400
	switch {
	case seconds > day && seconds%day == 0:
		return fmt.Sprintf("%dd", seconds/day)
	case seconds%hour == 0:
		return fmt.Sprintf("%dh", seconds/hour)
	case seconds%minute == 0:
		return fmt.Sprintf("%dm", seconds/minute)
	}
	return fmt.Sprintf("%ds", seconds)
}
