package nodepeer

import (
	"cmp"
	"context"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/cluster/masterpeer"
	"weedd/volume/peercall"
	"weedd/volume/web/traffic"
)

// trafficTime is how long nodes have to report their traffic.
const trafficTime = 200 * time.Millisecond

// historyAnswer is a node's report of the requests it served.
type historyAnswer struct {
	Points map[int]*traffic.HistoryPoint `json:"points"`
}

// Traffic asks all nodes for their recent client requests and sums them up. A node that
// does not answer in time, or whose release does not know the question, is listed as
// silent.
func (c *Client) Traffic(ctx context.Context, last time.Duration) cluster.Traffic {
	q := historyQuery(time.Now(), last)
	ctx, cancel := context.WithTimeout(ctx, trafficTime)
	defer cancel()
	nodes := c.Members()
	answers := make([]*historyAnswer, len(nodes)) // nil for nodes that did not answer
	var asked sync.WaitGroup
	for i, n := range nodes {
		switch {
		case n.ID == c.Self:
			answers[i] = &historyAnswer{c.History.Ask(q)}
		case n.Alive:
			asked.Go(func() { answers[i] = c.askHistory(ctx, n, &q) })
		}
	}
	asked.Wait()
	return addUp(q, nodes, answers)
}

func (c *Client) askHistory(ctx context.Context, n cluster.Node, q *traffic.HistoryQuery) *historyAnswer {
	conn, err := c.Conns.Conn(n.Internal, n.ID, masterpeer.UseControl)
	if err != nil {
		return nil
	}
	a, err := peercall.Call[historyAnswer](ctx, conn, Service, "History", q)
	if err != nil {
		return nil
	}
	return a
}

// historyQuery asks for completed steps: of ten seconds for up to an hour, else of a
// minute.
func historyQuery(now time.Time, last time.Duration) traffic.HistoryQuery {
	step := traffic.HistoryStep
	if last > time.Hour {
		step = time.Minute
	}
	points := int64(min(max(last, step), traffic.HistoryLength) / step)
	seconds := int64(step / time.Second)
	return traffic.HistoryQuery{Now: now.UnixNano(), From: (now.Unix()/seconds - points) * seconds, Step: seconds, Points: int(points)}
}

// addUp sums up the nodes' answers.
func addUp(q traffic.HistoryQuery, nodes []cluster.Node, answers []*historyAnswer) cluster.Traffic {
	t := cluster.Traffic{Step: int(q.Step), Points: make([]cluster.TrafficPoint, q.Points), Nodes: []cluster.TrafficNode{}}
	all := make([]traffic.HistoryPoint, q.Points)
	minute := min(60/int(q.Step), q.Points) // the points of the last one
	for i, n := range nodes {
		if answers[i] == nil {
			t.Silent = append(t.Silent, cmp.Or(n.VolumeHTTP, n.MasterHTTP, n.Internal))
			continue
		}
		var lately traffic.HistoryPoint
		for at, p := range answers[i].Points {
			if p == nil || at < 0 || at >= len(all) {
				continue
			}
			all[at].Add(*p)
			if at >= len(all)-minute {
				lately.Add(*p)
			}
		}
		t.Nodes = append(t.Nodes, nodeTraffic(n.ID, lately, float64(minute)*float64(q.Step)))
	}
	for i, p := range all {
		t.Points[i] = cluster.TrafficPoint{
			At: q.From + int64(i)*q.Step, Reads: p.Reads.Requests(), Writes: p.Writes.Requests(), Deletes: p.Deletes.Requests(),
			Errors: p.Errors, In: p.In, Out: p.Out,
			ReadP50: p.Reads.Percentile(0.5), ReadP99: p.Reads.Percentile(0.99), WriteP50: p.Writes.Percentile(0.5), WriteP99: p.Writes.Percentile(0.99),
		}
	}
	return t
}

func nodeTraffic(id cluster.NodeID, p traffic.HistoryPoint, seconds float64) cluster.TrafficNode {
	requests := p.All()
	return cluster.TrafficNode{
		Node: id, Requests: float64(requests.Requests()) / seconds, Errors: float64(p.Errors) / seconds,
		P50: requests.Percentile(0.5), P99: requests.Percentile(0.99),
	}
}
