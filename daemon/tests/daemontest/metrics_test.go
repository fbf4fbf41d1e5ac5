package daemontest_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

var metricRow = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| ([cgh]) \\| ([^|]*)\\|")

// metricsOfPage returns the type and labels of each metric in daemon/docs/reference/METRICS.md.
func metricsOfPage(t *testing.T) map[string]string {
	t.Helper()
	b, err := os.ReadFile("../../docs/reference/METRICS.md")
	if err != nil {
		t.Fatal(err)
	}
	page := map[string]string{}
	for _, row := range metricRow.FindAllStringSubmatch(string(b), -1) {
		labels := strings.FieldsFunc(row[3], func(r rune) bool { return strings.ContainsRune(" ,`", r) })
		slices.Sort(labels)
		page[row[1]] = fmt.Sprint(row[2], labels)
	}
	return page
}

// notHere lists metrics that a node shows only with certificates, drains, shards, quotas, request
// limits, gRPC clients, a floating address, or the key disks.
var notHere = []string{
	"weedd_certificates_end_seconds", "weedd_grpc_call_seconds", "weedd_grpc_calls_total", "weedd_floating_address_held", "weedd_disk_state",
	"weedd_master_drain_bytes", "weedd_master_drain_copies", "weedd_master_drain_done", "weedd_volume_coding_total",
	"weedd_s3_limited_requests_total", "weedd_s3_bucket_quota_bytes", "weedd_s3_bucket_quota_objects", "weedd_s3_bucket_quota_used_ratio",
}

// daemon/docs/reference/METRICS.md lists exactly the metrics of a node with both roles and S3. Their names
// follow Prometheus's rules.
func TestThePageOfMetricsIsRight(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3)
		putPublicObject(t, c, c.Nodes[0], "open")
		announceTo(t, c.Nodes[0], "open", "http://10.9.9.9/events", 0) // which gets no event
		fid := c.Nodes[0].MustSubmit("", []byte("hello"))
		if _, err := c.Nodes[0].Read(fid); err != nil {
			t.Fatal(err)
		}
		page, text := metricsOfPage(t), []byte(nil)
		c.Await("all metrics of the page", func() (err error) { // some appear only when the leader has counted
			if _, text, err = c.Nodes[0].Master("GET", "/metrics"); err != nil {
				return err
			}
			for name := range page {
				if !bytes.Contains(text, []byte("# TYPE "+name+" ")) && !slices.Contains(notHere, name) {
					return fmt.Errorf("%s is not there", name)
				}
			}
			return nil
		})
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		for name, f := range families {
			labels := map[string]bool{}
			for _, m := range f.GetMetric() {
				for _, l := range m.GetLabel() {
					labels[l.GetName()] = true
				}
			}
			is := fmt.Sprint(strings.ToLower(f.GetType().String()[:1]), slices.Sorted(maps.Keys(labels)))
			if page[name] != is && (strings.HasPrefix(name, "weedd_") || page[name] != "") {
				t.Errorf("%s is %s, and daemon/docs/reference/METRICS.md has %q", name, is, page[name])
			}
		}
		problems, err := promlint.New(bytes.NewReader(text)).Lint()
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range problems {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	})
}

// announceTo adds the webhook "app", and has it get the creations in a bucket.
func announceTo(t *testing.T, n *daemontest.Node, bucket, url string, backlogLimit int64) {
	t.Helper()
	rules := []metadata.NotificationRule{{ID: "all", Target: "app", Events: []string{"s3:ObjectCreated:*"}}}
	for _, c := range []metadata.Command{
		{Caller: metadataAdmin, PutTarget: &metadata.PutTarget{Target: metadata.Target{Name: "app", Kind: metadata.Webhook, URL: url, BacklogLimit: backlogLimit}}},
		{Caller: metadataAdmin, Bucket: metadata.BucketRef{Name: bucket}, UpdateBucket: &metadata.UpdateBucket{Notifications: &rules}},
	} {
		if _, err := n.Metadata().Do(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
}
