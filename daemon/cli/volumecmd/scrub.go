package volumecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/cli/command"
	"weedd/daemon/client"
	"weedd/daemon/config"
	"weedd/volume"
	"weedd/volume/server/scrub"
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
	where += "/admin/scrub"
	which := ""
	if only != 0 {
		which = "?volume=" + only.String()
	}
	if err := callScrub(ctx, c, http.MethodPost, where+which, nil); err != nil {
		return cannotWork(err)
	}
	bar := command.NewProgress(errOut, "checking", 0, true)
	defer bar.Done()
	tick := time.Tick(scrubPoll)
	for {
		var list []scrub.Report
		if err := callScrub(ctx, c, http.MethodGet, where, &list); err != nil {
			return cannotWork(err)
		}
		if only != 0 {
			list = slices.DeleteFunc(list, func(r scrub.Report) bool { return r.Volume != volume.ID(only) })
		}
		left := command.CountIf(list, func(r scrub.Report) bool { return r.Waiting || r.Running })
		if left == 0 {
			bar.Done()
			return printScrubs(list, asJSON, out)
		}
		bar.Describe(fmt.Sprintf("checking, %s to go", volume.Count(left, "volume")))
		select {
		case <-ctx.Done():
			return cannotWork(ctx.Err())
		case <-tick:
		}
	}
}

// callScrub makes one call and decodes the response into v, unless v is nil.
func callScrub(ctx context.Context, c *http.Client, method, where string, v any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, where, nil)
	if err != nil {
		return err
	}
	resp, err := c.Do(req)
	if err != nil {
		return cmp.Or(client.CheckTLS(where, "", err), err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 64<<20))
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= 300:
		if err := client.CheckTLS(where, string(body), nil); err != nil {
			return err
		}
		return fmt.Errorf("%s %s: %s: %s", method, where, resp.Status, body)
	case v == nil:
		return nil
	}
	return json.Unmarshal(body, v)
}

func printScrubs(list []scrub.Report, asJSON bool, out io.Writer) error {
	bad := command.CountIf(list, func(r scrub.Report) bool { return r.Bad > r.Repaired || r.Err != "" })
	err := command.Print(out, asJSON, list, func() string { return scrubText(list) })
	return verdict(err, bad, len(list), "problems that could not be repaired")
}

func scrubText(list []scrub.Report) string {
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
