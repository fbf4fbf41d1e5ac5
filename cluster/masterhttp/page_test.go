package masterhttp_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/cluster/master"
	"weedd/cluster/master/mastertest"
	"weedd/cluster/masterhttp"
	"weedd/cluster/summary"
	"weedd/volume"
	"weedd/volume/volumehttp"
)

// viewer is a master whose view is set by a test.
type viewer struct {
	masterhttp.Master
	view cluster.View
}

func (v viewer) View(context.Context) (cluster.View, error) { return v.view, nil }

func (v viewer) Summary(_ context.Context, q cluster.ViewQuery) (cluster.View, error) {
	return summary.Of(v.view, q), nil
}

var twoCopies = volume.Spec{Placement: 1}

// threeHosts is a healthy cluster with that many volumes, of two copies each, in that many
// collections.
func threeHosts(volumes, collections int) cluster.View {
	names := []string{"photos", "invoices", "mail", "backups", "thumbnails", ""}
	v := cluster.View{ClusterID: "7b1f4c2a", Term: 12, Leader: cluster.ViewLeader{ID: "n1", Address: "10.0.0.11:9333"}, Repair: cluster.ViewWork{Seconds: -1}}
	for i := range 3 {
		id := cluster.NodeID(fmt.Sprintf("n%d", i+1))
		v.Masters = append(v.Masters, cluster.ViewMaster{ID: id, Address: fmt.Sprintf("10.0.0.1%d:9333", i+1), Voter: true, Alive: true, Leader: i == 0})
		n := cluster.ViewNode{ID: id, URL: fmt.Sprintf("10.0.0.1%d:8080", i+1), DataCenter: "dc1", Rack: fmt.Sprintf("rack%d", i+1), Alive: true, Ready: true, LastReportMS: 400}
		n.PublicURL = n.URL
		for _, dir := range []string{"/mnt/disk1", "/mnt/disk2"} {
			n.Disks = append(n.Disks, volume.DiskReport{Dir: dir, Max: 100, AllB: 4 << 40, FreeB: uint64(2600-200*i) << 30, Device: string(id) + dir})
		}
		v.Nodes = append(v.Nodes, n)
	}
	for i := range volumes {
		e := volume.Entry{Volume: volume.ID(i + 1), Spec: twoCopies, State: volume.StateOpen, Epoch: 3, Version: 3, Primary: v.Nodes[i%3].ID}
		e.Spec.Collection = fmt.Sprintf("%s-%d", names[i%collections%5], i%collections)
		if collections <= len(names) {
			e.Spec.Collection = names[i%collections]
		}
		vol := cluster.ViewVolume{}
		for c := range 2 {
			n := &v.Nodes[(i+c)%3]
			h := volume.Holder{Node: n.ID, Copy: volume.CopyID(10*i + c + 1)}
			e.InSync = append(e.InSync, h)
			d := &n.Disks[i%2]
			d.Used++
			vol.Copies = append(vol.Copies, cluster.ViewCopy{Node: n.ID, InSync: true, Report: &volume.CopyReport{
				Volume: e.Volume, Copy: h.Copy, State: volume.CopyHealthy, Size: int64(30-i%7) << 30 / int64(max(1, volumes/40)), Files: uint64(1000 * (50 + i%11)), Deleted: uint64(i % 5 * 10), Dir: d.Dir}})
		}
		vol.Entry = e
		v.Volumes = append(v.Volumes, vol)
	}
	v.Balance = cluster.ViewBalance{Spread: []cluster.ViewSpread{{Nodes: cluster.ViewRange{Least: cluster.ViewFullness{Full: 0.34}, Most: cluster.ViewFullness{Full: 0.37}}, Disks: cluster.ViewRange{Least: cluster.ViewFullness{Full: 0.34}, Most: cluster.ViewFullness{Full: 0.37}}}}}
	v.Judge()
	return v
}

func TestThePageSaysWhatTheViewHas(t *testing.T) {
	t.Parallel()
	v := threeHosts(1010, 5)
	v.ClusterID, v.Nodes[0].Rack, v.Volumes[0].Entry.Spec.Collection = "id<1>", "r<1>", "<b>x</b>"
	v.Masters = append(v.Masters, cluster.ViewMaster{Address: "m4:9333", Voter: true})
	v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityError, What: "volume 7: <script>", On: "a<b", Command: "weedd drain '<x>'"}}
	s := newSingle(t, func(o *masterhttp.Options) {
		o.Master = viewer{o.Master, v}
		o.Ready = func() []string { return []string{"the disk is slow"} }
	})
	for _, path := range []string{"/", "/ui", "/ui/", "/ui/index.html"} {
		if w := s.do("GET", path, ""); (w.Code == 200) != (path == "/" || path == "/ui/index.html") {
			t.Errorf("%s, for a program: %d", path, w.Code)
		}
		w := s.do("GET", path, "", "Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
		got := text(t, w)
		for _, want := range []string{"id&lt;1&gt;", "<b>m1:9333</b> (this one) leads in term 12", "volume 7: &lt;script&gt;", "on a&lt;b: ", "weedd drain &#39;&lt;x&gt;&#39;</code>", "r&lt;1&gt;", "2.54 TiB free of 4 TiB",
			"the disk is slow", "m4:9333", "not seen", "&lt;b&gt;x&lt;/b&gt;", `data-state="error"`, "1 error", `data-volume="100"`, "1 to 100 of 1,010", "all=1"} {
			if !strings.Contains(got, want) {
				t.Errorf("%s: no %q", path, want)
			}
		}
		if w.Code != 200 || strings.Count(got, "<script") != 1 || strings.Contains(got, `data-volume="101"`) || w.Header().Get("Content-Type") != "text/html; charset=utf-8" {
			t.Errorf("%s: %d %v", path, w.Code, w.Header())
		}
	}
	if got := text(t, s.do("GET", "/?all=1", "")); !strings.Contains(got, `data-volume="1000"`) || strings.Contains(got, `data-volume="1001"`) {
		t.Error("all=1 does not list a thousand volumes")
	}
	if len(v.Volumes) != 1010 {
		t.Error("the page cut the view of others")
	}
}

// The policy of the page allows what the page needs: its own style and script, and pictures from
// volume servers.
func TestThePolicyOfThePageAllowsWhatItNeeds(t *testing.T) {
	t.Parallel()
	w := newSingle(t).do("GET", "/", "")
	body := text(t, w)
	sum := func(tag string) string {
		_, rest, _ := strings.Cut(body, "<"+tag+">")
		content, _, _ := strings.Cut(rest, "</"+tag+">")
		hash := sha256.Sum256([]byte(content))
		return "'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "'"
	}
	want := "default-src 'none'; base-uri 'none'; frame-ancestors 'none'; style-src " + sum("style") + "; script-src " + sum("script") +
		"; connect-src 'self'; form-action 'self'; img-src http: https:"
	if got := w.Header().Get("Content-Security-Policy"); got != want {
		t.Errorf("the policy is\n%s\nwant\n%s", got, want)
	}
	if found := regexp.MustCompile(`(?i)<[^>]*\s(style|on[a-z]+)=`).FindString(body); found != "" {
		t.Errorf("the policy forbids %s", found)
	}
}

func largeCluster(tb testing.TB) *single {
	v := threeHosts(10_000, 300)
	return newSingle(tb, func(o *masterhttp.Options) { o.Master = viewer{o.Master, v} })
}

func TestThePageOfALargeClusterIsSmall(t *testing.T) {
	t.Parallel()
	if w := largeCluster(t).do("GET", "/?q=photos", ""); w.Code != 200 || w.Body.Len() > 100<<10 {
		t.Fatalf("%d, %d bytes", w.Code, w.Body.Len())
	}
}

func BenchmarkPageOfALargeCluster(b *testing.B) {
	s := largeCluster(b)
	for b.Loop() {
		s.do("GET", "/?q=photos", "")
	}
}

func TestThePageFilters(t *testing.T) {
	t.Parallel()
	v := threeHosts(30, 5)
	v.Nodes[1].Alive = false
	s := newSingle(t, func(o *masterhttp.Options) { o.Master = viewer{o.Master, v} })
	for query, want := range map[string][2]int{"": {5, 30}, "PHOTOS": {1, 6}, "7": {1, 1}, "degraded": {5, 20}, "10.0.0.12": {5, 20}, "<nothing>": {0, 0}} {
		got := text(t, s.do("GET", "/?q="+url.QueryEscape(query), ""))
		if n := [2]int{strings.Count(got, "data-collection="), strings.Count(got, "data-volume=")}; n != want || strings.Contains(got, "<nothing>") {
			t.Errorf("%q: %v collections and volumes, want %v", query, n, want)
		}
	}
}

func TestThePageDrawsTheLastHour(t *testing.T) {
	t.Parallel()
	now := time.Now().Unix()
	traffic := cluster.Traffic{Step: 10, Silent: []string{"<b>:8080"}, Nodes: []cluster.TrafficNode{{Node: "n1", Requests: 12, Errors: 2, P99: 1500}},
		Points: []cluster.TrafficPoint{{At: now - 1800, Reads: 500, ReadP99: 3}, {At: now - 5, Reads: 1000, Writes: 20, Errors: 1, ReadP99: 4, WriteP99: 12}}}
	s := newSingle(t, func(o *masterhttp.Options) {
		o.Master = viewer{o.Master, threeHosts(3, 1)}
		o.Traffic = func(context.Context, time.Duration) cluster.Traffic { return traffic }
		o.Events = func(q cluster.EventQuery) []cluster.Event {
			return []cluster.Event{{ID: "1", Time: time.Now().Add(-2 * time.Hour), Severity: "info", What: "the first"}, {ID: "2", Time: time.Now(), Severity: "warn", What: "<the second>", By: "10.0.0.5"}}
		}
	})
	got := text(t, s.do("GET", "/", ""))
	for _, want := range []string{`data-graph="requests"`, `data-graph="latency"`, `data-graph="errors"`, "100/s", "20 ms", "12/s, p99 1.5 s", "2/s failed", "without &lt;b&gt;:8080", "L600 0.0", "&lt;the second&gt;", "requested by 10.0.0.5", "2 h ago"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q", want)
		}
	}
	if strings.Index(got, "the first") < strings.Index(got, "the second") {
		t.Error("the newest event is not first")
	}
	traffic = cluster.Traffic{}
	if got := text(t, s.do("GET", "/", "")); !strings.Contains(got, "No data yet") {
		t.Error("without points the page does not say so")
	}
}

// The form on the page works without its script: after an upload the browser gets the page with
// the file.
func TestThePageStoresAndFindsFiles(t *testing.T) {
	t.Parallel()
	c := mastertest.New()
	vol := volumehttp.New(volumehttp.Options{Blobs: blobs{c}, Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() {
		if err := vol.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	hosts := map[string]string{"volume1": listen(t, vol.Handler())}
	c.SetNode(volumeServer(hosts, "volume1", "dc1", "r1"))
	s := &single{Cluster: c, t: t, opts: options(t, c, &group{c, "m1:9333", []string{"m1:9333"}})}
	s.api = masterhttp.New(s.opts)
	const form = "--b\r\nContent-Disposition: form-data; name=file; filename=\"<a>.gif\"\r\nContent-Type: image/gif\r\n\r\nGIF89a\r\n--b--\r\n"
	w := s.do("POST", "/submit?show=page", form, "Content-Type", "multipart/form-data; boundary=b")
	to := w.Header().Get("Location")
	if w.Code != 303 || !strings.HasPrefix(to, "/ui/index.html?fid=") {
		t.Fatalf("%d %v %s", w.Code, w.Header(), text(t, w))
	}
	page, _, _ := strings.Cut(to, "#")
	id, err := url.QueryUnescape(strings.TrimPrefix(page, "/ui/index.html?fid="))
	if err != nil {
		t.Fatal(err)
	}
	link := "http://" + hosts["volume1"] + "/" + id
	for _, asked := range []string{id, link, link + ".gif?x=y", strings.Replace(id, ",", "/", 1) + "/a.gif"} {
		got := text(t, s.do("GET", "/?fid="+url.QueryEscape(asked), ""))
		for _, want := range []string{`href="` + link + `"`, `<img src="` + link + "?", "6 B", "image/gif", "&lt;a&gt;.gif"} {
			if !strings.Contains(got, want) {
				t.Errorf("%s: no %s", asked, want)
			}
		}
	}
	for asked, want := range map[string]string{"x<y": "that is neither a file id", "99,0112345678": "volume id 99 not found", strings.Split(id, ",")[0] + ",ff12345678": "there is no such file"} {
		if got := text(t, s.do("GET", "/?fid="+url.QueryEscape(asked), "")); !strings.Contains(got, want) || strings.Contains(got, "x<y") {
			t.Errorf("%s: the page does not say that %s", asked, want)
		}
	}
}

func TestThePageSaysWhatIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		edit          func(o *masterhttp.Options)
		there, absent string
	}{
		{func(*masterhttp.Options) {}, `id="upload"`, "access."},
		{func(o *masterhttp.Options) { o.Access.Allow = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")} }, "Uploads from your address, 127.0.0.1, are refused", `id="upload"`},
		{func(o *masterhttp.Options) {
			o.Access.WriteKey, o.Access.ReadKey = []byte("secret-a"), []byte("secret-b")
		}, "access.write_key", "secret-"},
		{func(o *masterhttp.Options) { o.NoFiles = true }, "does not store or look up files", `id="lookup"`},
	} {
		got := text(t, newSingle(t, c.edit).do("GET", "/", ""))
		if !strings.Contains(got, c.there) || strings.Contains(got, c.absent) {
			t.Errorf("the page does not say %q, or says %q", c.there, c.absent)
		}
	}
}

func TestThePageOfAStoreWithS3AloneLeadsWithObjects(t *testing.T) {
	t.Parallel()
	const ofS3 = "weedd-s3-0123456789abcdef"
	for _, c := range []struct {
		collections     [2]string
		s3Only, objects bool
	}{
		{[2]string{ofS3, ofS3}, false, true},
		{[2]string{ofS3, "photos"}, true, true},
		{[2]string{ofS3, "photos"}, false, false},
	} {
		v := threeHosts(2, 1)
		for i, name := range c.collections {
			v.Volumes[i].Entry.Spec.Collection = name
		}
		v.S3 = &cluster.ViewS3{Phase: cluster.NamesOpen, Leader: "n1", Contents: &cluster.S3Contents{Objects: 24, Buckets: 3}}
		s := newSingle(t, func(o *masterhttp.Options) {
			o.Master, o.Access.S3Only, o.Access.AdminToken = viewer{o.Master, v}, c.s3Only, "secret"
		})
		got := text(t, s.do("GET", "/", "", "Authorization", "Bearer secret"))
		hasObjects := strings.Contains(got, "<dt>Buckets</dt><dd>3</dd></div>\n<div><dt>Objects</dt><dd>24</dd>")
		hasFiles := strings.Contains(got, "<dt>Files</dt>")
		isFirst := strings.Index(got, `id="s3"`) < strings.Index(got, `id="nodes"`)
		if !hasObjects || hasFiles == c.objects || isFirst != c.objects || strings.Count(got, `id="s3"`) != 1 {
			t.Errorf("%+v: counts objects: %v, counts files: %v, has the buckets first: %v", c, hasObjects, hasFiles, isFirst)
		}
	}
}

// Without a leader, the page of a master still comes soon, and says that there is none.
func TestStatusPageWithoutLeader(t *testing.T) {
	t.Parallel()
	s := newSingle(t, func(o *masterhttp.Options) { o.Master.(*master.Master).SetHold(10 * time.Millisecond) })
	s.SetLeading(false)
	w := s.do("GET", "/", "")
	if got := text(t, w); w.Code != 200 || !strings.Contains(got, "No master leads") || !strings.Contains(got, "Uploads and S3 may fail") || !strings.Contains(got, "m2:9333") {
		t.Errorf("%d %s", w.Code, got)
	}
}

func TestThePageCallsAPlannedStopPlanned(t *testing.T) {
	t.Parallel()
	v := threeHosts(3, 1)
	v.Nodes[1].Alive, v.Nodes[1].Stopped, v.Masters[1].Alive, v.Masters[1].Stopped = false, true, false, true
	v.Problems = []cluster.ViewProblem{{Severity: cluster.SeverityWarn, What: "a disk is full", First: "add a <disk>"}}
	got := text(t, newSingle(t, func(o *masterhttp.Options) { o.Master = viewer{o.Master, v} }).do("GET", "/", "", "Accept", "text/html"))
	if !strings.Contains(got, "Stopped as planned: 10.0.0.12:8080. ") || strings.Count(got, `<b class="warn">away (planned stop)`) != 2 || !strings.Contains(got, "add a &lt;disk&gt;") {
		t.Error(got)
	}
}

func TestThePercentageOfADiskIsWhatItsBarShows(t *testing.T) {
	t.Parallel()
	v := threeHosts(0, 1)
	v.Nodes[0].Disks[0].AllB, v.Nodes[0].Disks[0].FreeB = 1000<<30, 130<<30 // filled by other data
	s := newSingle(t, func(o *masterhttp.Options) { o.Master = viewer{o.Master, v} })
	got := text(t, s.do("GET", "/", ""))
	if !strings.Contains(got, `>87 %</b> used`) || !strings.Contains(got, `width="87.00%"`) || strings.Contains(got, "% full") {
		t.Errorf("the page does not say 87 %% in text and bar, or has other percentages:\n%s", got)
	}
}

func TestEarlierEventsAreFoldedAway(t *testing.T) {
	t.Parallel()
	s := newSingle(t, func(o *masterhttp.Options) {
		o.Events = func(q cluster.EventQuery) (events []cluster.Event) {
			for i := range q.Limit {
				events = append(events, cluster.Event{ID: fmt.Sprint(i), Time: time.Now(), Severity: "info"})
			}
			return events
		}
	})
	shown, folded, _ := strings.Cut(text(t, s.do("GET", "/", "")), `<details id="earlier">`)
	if strings.Count(shown, "data-event=") != 6 || !strings.Contains(shown, `data-event="29"`) || strings.Count(folded, "data-event=") != 24 {
		t.Errorf("%d events are shown, %d folded", strings.Count(shown, "data-event="), strings.Count(folded, "data-event="))
	}
}

func TestThePageNamesDisksByTheirMountPoints(t *testing.T) {
	t.Parallel()
	v := threeHosts(3, 1)
	v.Disks, v.Survives = &cluster.HostDisks{}, "any one disk, not this host"
	for i, n := range v.Nodes {
		v.Masters[i].Address, v.Nodes[i].URL = fmt.Sprint("127.0.0.1:", 9402+4*i), fmt.Sprint("127.0.0.1:", 9403+4*i)
		v.Disks.Disks = append(v.Disks.Disks, cluster.HostDisk{Path: fmt.Sprintf("/mnt/<%d>", i), State: cluster.DiskWorking, Node: n.ID, Name: string(n.ID), Master: true})
	}
	page := newSingle(t, func(o *masterhttp.Options) { o.Master = viewer{o.Master, v} }).do("GET", "/ui/index.html", "").Body.String()
	for _, want := range []string{"<h2>Disks</h2>", "<h3>/mnt/&lt;1&gt;</h3>", `<th scope="row">/mnt/&lt;2&gt;<br>`, "The store survives any one disk, not this host."} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s", want)
		}
	}
	if strings.Contains(page, "127.0.0.1:94") {
		t.Error("the page has the address of a disk's node")
	}
}
