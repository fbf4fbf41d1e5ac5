package api

import (
	"cmp"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"weedd/daemon/s3/api/s3request"
)

// metrics counts requests by operation. The labels come from the table of operations and from admins, so
// no client can make one up.
type metrics struct {
	requests *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	limited  *prometheus.CounterVec
}

func newMetrics() *metrics {
	return &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "weedd_s3_requests_total", Help: "S3 requests answered, by operation and status.",
		}, []string{"operation", "code"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "weedd_s3_request_seconds", Help: "Time from the first line of an S3 request to the end of its response, by operation.",
			Buckets: prometheus.ExponentialBuckets(0.001, 3, 11), // 1 ms to 1 min
		}, []string{"operation"}),
		limited: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "weedd_s3_limited_requests_total", Help: "S3 requests refused because their key was over its request limit, by the name of the key.",
		}, []string{"key"}),
	}
}

func (m *metrics) count(w *response, r *s3request.Request, began time.Time) {
	if w.limited { // among the others, these would look like failures of the cluster, or hide them
		m.limited.WithLabelValues(r.CallerName).Inc()
		return
	}
	m.requests.WithLabelValues(w.operation, strconv.Itoa(cmp.Or(w.status, http.StatusOK))).Inc()
	m.seconds.WithLabelValues(w.operation).Observe(time.Since(began).Seconds())
}
