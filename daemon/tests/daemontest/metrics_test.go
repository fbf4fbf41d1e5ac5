package daemontest_test

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"weedd/cluster"
	"weedd/cluster/masterpb"
	"weedd/daemon/config"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/tests/daemontest"
)

const metricsPage = "../../docs/reference/METRICS.md"

var (
	update    = flag.Bool("update", false, "write the rows of METRICS.md anew")
	metricRow = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| [cgh] \\|.*\n")
)

// metricsOfPage returns the names of the metrics that have a row.
func metricsOfPage(page string) (metrics []string) {
	for _, row := range metricRow.FindAllStringSubmatch(page, -1) {
		metrics = append(metrics, row[1])
	}
	return metrics
}

// rowOfMetric returns a metric's name, type, labels and help text as a row of the page.
func rowOfMetric(f *dto.MetricFamily) string {
	labels := map[string]bool{}
	for _, m := range f.GetMetric() {
		for _, l := range m.GetLabel() {
			labels["`"+l.GetName()+"`"] = true
		}
	}
	kind := strings.ToLower(f.GetType().String()[:1])
	return fmt.Sprintf("| `%s` | %s | %s | %s |\n", f.GetName(), kind, strings.Join(slices.Sorted(maps.Keys(labels)), ", "), f.GetHelp())
}

// withRowsOf returns the page with the rows of these metrics written anew. Each row keeps its place,
// so that the page can group them by topic. A new metric of weedd comes before the next one in the alphabet.
func withRowsOf(page string, families map[string]*dto.MetricFamily) string {
	listed := slices.Sorted(slices.Values(metricsOfPage(page)))
	added := map[string]string{} // new rows, by the metric whose row follows them
	for _, name := range slices.Sorted(maps.Keys(families)) {
		next, isListed := slices.BinarySearch(listed, name)
		if !isListed && strings.HasPrefix(name, "weedd_") {
			added[listed[min(next, len(listed)-1)]] += rowOfMetric(families[name])
		}
	}
	return metricRow.ReplaceAllStringFunc(page, func(row string) string {
		name := metricRow.FindStringSubmatch(row)[1]
		if f, ok := families[name]; ok {
			row = rowOfMetric(f)
		}
		return added[name] + row
	})
}

// notHere lists the metrics that a single node cannot show: they need the supervisor of a host with
// disks, or three hosts for shards. Their rows are written by hand.
var notHere = []string{"weedd_disk_state", "weedd_volume_coding_total"}

// startWithAllMetrics starts one node, and uses each feature whose metrics appear only then.
func startWithAllMetrics(t *testing.T) *daemontest.Cluster {
	c, dir := daemontest.New(t), daemontest.TempDir(t)
	files := config.TLS{Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
	writeSelfSigned(t, files, c.Address(0))
	drained := filepath.Join(dir, "drained") // the metrics of the balance need a disk that stays
	n := c.Add(1, daemontest.WithS3, func(_ int, cfg *config.Config) {
		cfg.PKI = config.PKI{CA: files.Cert, Cert: files.Cert, Key: files.Key}
		cfg.Master.FloatingAddress = netip.MustParseAddr("192.0.2.50")
		cfg.Volume.Disks = append(cfg.Volume.Disks, config.Disk{Path: drained, Max: 40})
	})
	c.AwaitReady()
	app := portClient{t, c.AddS3Key("app")}
	putPublicObject(t, c, n, "open")
	announceTo(t, n, "open", "http://10.9.9.9/events", 0) // which gets no event
	if _, err := n.Read(n.MustSubmit("", []byte("hello"))); err != nil {
		t.Fatal(err)
	}
	if _, err := masterClient(n).Ping(t.Context(), &masterpb.PingRequest{}); err != nil {
		t.Fatal(err)
	}
	limits := limitsLab{Cluster: c, t: t}
	limits.change(s3admin.BucketsPath, `{"action":"set","name":"open","quota_bytes":1000,"expect_every_seconds":86400}`)
	limits.change(s3admin.KeysPath, `{"action":"set","name":"app","request_limit":1}`)
	app.expect(200, n, "GET", "/", nil)
	app.expect(503, n, "GET", "/", nil)
	c.Operate(cluster.Operation{Drain: &cluster.Drain{Node: n.Self.VolumeHTTP, Dir: drained}})
	return c
}

// daemon/docs/reference/METRICS.md lists exactly the metrics of a node with both roles and S3. Their names
// follow Prometheus's rules. "make generate" runs this test with -update, which writes the rows.
func TestThePageOfMetricsIsRight(t *testing.T) {
	t.Parallel()
	daemontest.Run(t, func(t *testing.T) {
		c := startWithAllMetrics(t)
		stored, err := os.ReadFile(metricsPage)
		if err != nil {
			t.Fatal(err)
		}
		page, text := string(stored), []byte(nil)
		c.Await("all metrics of the page", func() (err error) { // some appear only when the leader has counted
			if _, text, err = c.Nodes[0].Master("GET", "/metrics"); err != nil {
				return err
			}
			for _, name := range metricsOfPage(page) {
				if !bytes.Contains(text, []byte("# TYPE "+name+" ")) && !slices.Contains(notHere, name) {
					return fmt.Errorf("%s is not there; if it was removed, remove its row", name)
				}
			}
			return nil
		})
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		if generated := withRowsOf(page, families); *update {
			if err := os.WriteFile(metricsPage, []byte(generated), 0o644); err != nil {
				t.Fatal(err)
			}
		} else {
			for line := range strings.Lines(generated) {
				if !strings.Contains(page, line) {
					t.Errorf("METRICS.md is out of date: make generate. It lacks\n%s", line)
				}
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
