package s3admin

import (
	"context"
	"net/http"

	"weedd/cluster/names"
	"weedd/cluster/s3/collector"
)

// CheckPath is the path of CheckRoute.
const CheckPath = "/cluster/s3/check"

// CheckRoute returns the route that does one step of a check or a sweep. Its body is a collector.Cursor.
// volumes returns the collection of the store with an id.
func CheckRoute(store names.Store, volumes func(storeID string) collector.Volumes) Route {
	return Route{http.MethodPost, CheckPath, withBody(func(ctx context.Context, from collector.Cursor) (collector.Step, error) {
		a, err := admin{store}.ask(ctx, names.Query{Summary: new(struct{})})
		if err != nil {
			return collector.Step{}, err
		}
		return collector.Store{Names: store, Volumes: volumes(a.Summary.Store)}.Step(ctx, from)
	})}
}
