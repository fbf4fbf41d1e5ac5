package masterhttp

import (
	"fmt"
	"net/http"
	"slices"

	"weedd/volume/web"
)

// adminKeyRoutes are the only routes of this port that an admin key of S3 may use. None operates the cluster, or
// makes a master connect to an address. When the metadata applies a change, it checks the key's rights again.
var adminKeyRoutes = []string{
	"GET /ui/index.html", "GET /cluster/view",
	"POST /cluster/s3/list", "POST /cluster/s3/keys", "POST /cluster/s3/access-keys", "POST /cluster/s3/key-policies",
	"POST /cluster/s3/policies", "POST /cluster/s3/groups", "POST /cluster/s3/buckets", "POST /cluster/s3/explain",
}

// forAdminKeys returns a handler that serves only adminKeyRoutes. It checks neither the client's address nor the
// admin's token, so its caller must have authenticated the admin key.
func (a *API) forAdminKeys() http.Handler {
	handlers := map[string]handler{"GET /ui/index.html": a.handlePage, "GET /cluster/view": a.handleView}
	for _, route := range a.opts.S3 {
		handlers[route.Method+" "+route.Path] = withRequester(route.Handle)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := r.Method + " " + r.URL.Path
		if !slices.Contains(adminKeyRoutes, route) || handlers[route] == nil {
			web.WriteErrorStatus(w, r, http.StatusForbidden, fmt.Sprintf("an admin key may not use %.100s: that needs the admin's token", route))
			return
		}
		if err := handlers[route](w, r); err != nil {
			web.WriteError(w, r, a.opts.Log, err)
		}
	})
}
