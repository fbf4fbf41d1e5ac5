package secondsite

import (
	"context"
	"io"
	"strings"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
)

// SendChange sends any change, as one who has the source's key could.
var SendChange = (*Sender).change

// SendRepair sends a change with any bytes, as if a comparison had asked for them.
func SendRepair(s *Sender, ctx context.Context, c *metadata.Replicate, text string) error {
	body := func() io.ReadCloser { return io.NopCloser(strings.NewReader(text)) }
	_, err := s.proving().callWith(ctx, request{Change: c}, s3client.Request{Body: body, Size: int64(len(text))})
	return err
}
