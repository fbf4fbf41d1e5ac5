package repo

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	metricRow  = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\w) \\| ([^|]*)\\|")
	quotedRE   = regexp.MustCompile("`(\\w+)`")
	selectorRE = regexp.MustCompile(`([\w:]+)(?:\{([^{}]*)\})?`)
	matcherRE  = regexp.MustCompile(`(\w+) ?(?:=~|!~|!=|=)`)
	groupRE    = regexp.MustCompile(`\b(?:by|on|ignoring|without) ?\(([\w, ]*)\)|\{\{ ?(?:\$labels\.)?(\w+) ?\}\}`)
	recordRE   = regexp.MustCompile(`record: (\S+)`)
)

// METRICS.md lists the metrics used by alerts and dashboard. Another test compares it
// with a node.
func TestAlertsAndDashboardNameMetricsThatExist(t *testing.T) {
	metrics := map[string][]string{}                                // labels by name
	all := []string{"cluster", "instance", "job", "le", "severity"} // the first three are labels of targets
	for _, row := range metricRow.FindAllStringSubmatch(projectFile(t, "daemon/docs/reference/METRICS.md"), -1) {
		var labels []string
		for _, m := range quotedRE.FindAllStringSubmatch(row[3], -1) {
			labels = append(labels, m[1])
		}
		all = append(all, labels...)
		labels = append(labels, "cluster", "instance", "job")
		metrics[row[1]] = labels
		if row[2] == "h" {
			metrics[row[1]+"_sum"], metrics[row[1]+"_count"], metrics[row[1]+"_bucket"] = labels, labels, append(labels, "le")
		}
	}
	rules := projectFile(t, "packaging/prometheus/weedd.rules.yml")
	for _, m := range recordRE.FindAllStringSubmatch(rules, -1) {
		metrics[m[1]] = all
	}
	for name, text := range map[string]string{"rules": rules, "dashboard": strings.ReplaceAll(projectFile(t, "packaging/grafana/weedd.json"), `\"`, `"`)} {
		found := 0
		for _, m := range selectorRE.FindAllStringSubmatch(text, -1) {
			if !strings.HasPrefix(m[1], "weedd_") && !strings.HasPrefix(m[1], "process_") && !strings.Contains(strings.Trim(m[1], ":"), ":") {
				continue
			}
			found++
			labels, known := metrics[m[1]]
			if !known {
				t.Errorf("%s: METRICS.md has no %s", name, m[1])
			}
			for _, l := range matcherRE.FindAllStringSubmatch(m[2], -1) {
				if known && !slices.Contains(labels, l[1]) {
					t.Errorf("%s: %s has no label %s", name, m[1], l[1])
				}
			}
		}
		for _, m := range groupRE.FindAllStringSubmatch(text, -1) {
			for l := range strings.FieldsFuncSeq(m[1]+m[2], func(r rune) bool { return r == ',' || r == ' ' }) {
				if !slices.Contains(all, l) && m[0] != "{{ end }}" {
					t.Errorf("%s: there is no label %s: %s", name, l, m[0])
				}
			}
		}
		if found < 20 {
			t.Errorf("%s: only %d metrics were found", name, found)
		}
	}
}
