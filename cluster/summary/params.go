package summary

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"weedd/cluster"
	"weedd/volume"
)

// Params returns the parameters of /cluster/view for q. DegradedFirst and Skip have none.
func Params(q cluster.ViewQuery) url.Values {
	p := url.Values{"limit": {strconv.Itoa(q.Limit)}}
	for _, id := range q.Volumes {
		p.Add("volume", id.String())
	}
	set := func(name, value string, is bool) {
		if is {
			p.Set(name, value)
		}
	}
	set("after", q.After.String(), q.After != 0)
	set("collection", q.Collection, q.Collection != "")
	set("q", q.Text, q.Text != "")
	set("problems", "true", q.Problems)
	set("shards", "true", q.Shards)
	return p
}

// ParseParams reads what Params writes. yes reads a boolean. paged is false if the parameters ask for
// the complete view. Errors are volume.ErrBadRequest.
func ParseParams(p url.Values, yes func(string) bool) (q cluster.ViewQuery, paged bool, err error) {
	q = cluster.ViewQuery{
		Collection: p.Get("collection"), Text: strings.TrimSpace(p.Get("q")),
		Problems: yes(p.Get("problems")), Shards: yes(p.Get("shards")), Limit: cluster.NoLimit,
	}
	for text := range strings.FieldsFuncSeq(strings.Join(p["volume"], ","), func(r rune) bool { return r == ',' }) {
		id, err := parseNumber("volume", text)
		if err != nil {
			return q, false, err
		}
		q.Volumes = append(q.Volumes, volume.ID(id))
	}
	if text := p.Get("limit"); text != "" {
		limit, err := parseNumber("limit", text)
		if err != nil {
			return q, false, err
		}
		q.Limit = int(min(limit, cluster.NoLimit))
	}
	if text := p.Get("after"); text != "" {
		after, err := parseNumber("after", text)
		if err != nil {
			return q, false, err
		}
		q.After = volume.ID(after)
	}
	return q, HasFilter(q) || p.Get("limit") != "" || p.Get("after") != "", nil
}

func parseNumber(name, text string) (uint64, error) {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%w: %s=%.40q is not a whole number from 0 to 4294967295", volume.ErrBadRequest, name, text)
	}
	return n, nil
}
