package names

import "errors"

// Apply carries out the entry at a log index, and returns one outcome for each command. It skips
// an entry at or below Applied, and returns no outcomes then. After an error the caller must
// discard the batch, and stop (rule N9).
func Apply(b Batch, index uint64, e Entry) ([]Outcome, error) { return nil, errors.ErrUnsupported }

// Applied returns the index of the last entry that was applied, or 0.
func Applied(r Reader) (uint64, error) { return 0, errors.ErrUnsupported }

// Ask answers a query. A refusal is an *s3error.Error. Any other error means that the rows could
// not be read.
func Ask(r Reader, q Query) (Answer, error) { return Answer{}, errors.ErrUnsupported }
