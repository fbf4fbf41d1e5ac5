package s3admin

import (
	"context"
	"net/http"
	"time"

	"weedd/cluster/names"
)

// ResetTimePath is the path of ResetTimeRoute.
const ResetTimePath = "/cluster/s3/reset-time"

// TimeReset is the store's time before and after a reset.
type TimeReset struct {
	Before time.Time `json:"before"`
	After  time.Time `json:"after"`
}

// ResetTimeRoute returns the route that takes the store's time back to the masters' time. The caller
// cannot name a time.
func ResetTimeRoute(store names.Store) Route {
	s, summary := admin{store}, names.Query{Summary: new(struct{})}
	return Route{http.MethodPost, ResetTimePath, withBody(func(ctx context.Context, _ struct{}) (TimeReset, error) {
		before, err := s.ask(ctx, summary)
		if err != nil {
			return TimeReset{}, err
		}
		if err := s.do(ctx, names.Command{ResetTime: new(struct{})}); err != nil {
			return TimeReset{}, err
		}
		after, err := s.ask(ctx, summary)
		if err != nil {
			return TimeReset{}, err
		}
		return TimeReset{before.Summary.Now, after.Summary.Now}, nil
	})}
}
