package volumecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/cli/command"
	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/volume"
	"weedd/volume/server/scrub"
	"weedd/volume/volumehttp"
)

const scrubPoll = 200 * time.Millisecond

// checkServer asks a running volume server to scrub its volumes, and waits until it has
// finished.
func checkServer(ctx context.Context, addr string, only command.VolumeIDFlag, asJSON bool, out, errOut io.Writer) error {
	env := command.EnvOf(ctx)
	security, asAdmin, err := command.Credentials(env)
	if err != nil {
		return cannotWork(err)
	}
	transport := &http.Transport{DialContext: env.Dial, TLSClientConfig: security.Config}
	if env.Dial == nil {
		transport.Proxy = http.ProxyFromEnvironment
	}
	c := &http.Client{Transport: asAdmin(transport)}
	defer c.CloseIdleConnections()
	where, err := client.BaseURL(security.Address(addr), strconv.Itoa(config.DefaultVolumePort))
	if err != nil {
		return cannotWork(err)
	}
	nodes, unchecked := findScrubNodes(ctx, c, where+"/admin/scrub")
	if nodes, err = startScrubs(ctx, c, nodes, only); err != nil {
		return cannotWork(err)
	}
	bar := command.NewProgress(errOut, "checking", 0, true)
	defer bar.Done()
	tick := time.Tick(scrubPoll)
	for {
		list, err := readScrubs(ctx, c, nodes, only)
		if err != nil {
			return cannotWork(err)
		}
		left := command.CountIf(list, func(r scrubReport) bool { return r.Waiting || r.Running })
		if left == 0 {
			bar.Done()
			if err := printScrubs(list, asJSON, out); err != nil || unchecked == nil {
				return errors.Join(err, unchecked)
			}
			return cannotWork(unchecked)
		}
		bar.Describe(fmt.Sprintf("checking, %s to go", volume.Count(left, "volume")))
		select {
		case <-ctx.Done():
			return cannotWork(ctx.Err())
		case <-tick:
		}
	}
}

// scrubNode is a node to scrub. disk is "" unless it is one of several on the named host.
type scrubNode struct{ url, disk string }

type scrubReport struct {
	scrub.Report
	Disk string `json:"disk,omitempty"`
}

// findScrubNodes returns the node at where, or those of all disks if that is the port of a host with disks.
// unchecked names the disks that are out of use.
func findScrubNodes(ctx context.Context, c *http.Client, where string) (nodes []scrubNode, unchecked error) {
	header, unchecked := callScrub(ctx, c, http.MethodGet, where, nil)
	disks, _ := url.ParseQuery(header.Get(volumehttp.DisksHeader))
	named, err := url.Parse(where)
	if err != nil || len(disks) == 0 {
		return []scrubNode{{url: where}}, unchecked
	}
	for _, path := range slices.Sorted(maps.Keys(disks)) {
		own := *named
		own.Host = disks.Get(path)
		switch {
		case own.Host == "":
			unchecked = errors.Join(unchecked, fmt.Errorf("disk %s is out of use, and was not checked", path))
		case own.Port() == named.Port():
			return []scrubNode{{url: where}}, nil
		default:
			nodes = append(nodes, scrubNode{own.String(), path})
		}
	}
	return nodes, unchecked
}

// startScrubs returns the nodes that have begun. It fails if none has the volume that only names.
func startScrubs(ctx context.Context, c *http.Client, nodes []scrubNode, only command.VolumeIDFlag) (begun []scrubNode, err error) {
	which := ""
	if only != 0 {
		which = "?volume=" + only.String()
	}
	for _, n := range nodes {
		_, err = callScrub(ctx, c, http.MethodPost, n.url+which, nil)
		if err == nil {
			begun = append(begun, n)
		} else if only == 0 || !errors.Is(err, errNotFound) {
			return nil, err
		}
	}
	if len(begun) == 0 {
		return nil, err
	}
	return begun, nil
}

func readScrubs(ctx context.Context, c *http.Client, nodes []scrubNode, only command.VolumeIDFlag) ([]scrubReport, error) {
	all := []scrubReport{}
	for _, n := range nodes {
		var list []scrub.Report
		if _, err := callScrub(ctx, c, http.MethodGet, n.url, &list); err != nil {
			return nil, err
		}
		for _, r := range list {
			if only == 0 || r.Volume == volume.ID(only) {
				all = append(all, scrubReport{r, n.disk})
			}
		}
	}
	return all, nil
}

var errNotFound = errors.New("404 Not Found")

// callScrub makes one call and decodes the response into v, unless v is nil.
func callScrub(ctx context.Context, c *http.Client, method, where string, v any) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, where, nil)
	if err != nil {
		return nil, err
	}
	resp, err := c.Do(req)
	if err != nil {
		return nil, cmp.Or(client.CheckTLS(where, "", err), err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 64<<20))
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode == http.StatusNotFound:
		return nil, fmt.Errorf("%s %s: %w: %s", method, where, errNotFound, body)
	case resp.StatusCode >= 300:
		if err := client.CheckTLS(where, string(body), nil); err != nil {
			return nil, err
		}
		return nil, fmt.Errorf("%s %s: %s: %s", method, where, resp.Status, body)
	case v == nil:
		return resp.Header, nil
	}
	return resp.Header, json.Unmarshal(body, v)
}

func printScrubs(list []scrubReport, asJSON bool, out io.Writer) error {
	bad := command.CountIf(list, func(r scrubReport) bool { return r.Bad > r.Repaired || r.Err != "" })
	err := command.Print(out, asJSON, list, func() string { return scrubText(list) })
	return verdict(err, bad, len(list), "problems that could not be repaired")
}

func scrubText(list []scrubReport) string {
	command.EscapeLines(&list)
	var b strings.Builder
	for _, r := range list {
		state := "good"
		switch {
		case r.Err != "":
			state = "scrub incomplete: " + r.Err
		case r.Bad > r.Repaired:
			state = "bad"
		case r.Bad > 0:
			state = "repaired"
		}
		if r.Disk != "" {
			fmt.Fprintf(&b, "%s: ", r.Disk)
		}
		fmt.Fprintf(&b, "volume %d: %s; %s\n", r.Volume, state, command.FormatBytes(r.Size))
		for _, p := range r.Problems {
			where, outcome := "", p.Err
			if p.File != "" {
				where = " of " + p.File
			}
			if p.Key != "" {
				where += ", key " + p.Key
			}
			if p.Repaired {
				outcome = "repaired"
			}
			fmt.Fprintf(&b, "  at %d%s: %s (%s)\n", p.Offset, where, p.What, outcome)
		}
	}
	return b.String()
}
