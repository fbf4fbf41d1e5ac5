package daemontest

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"weedd/cluster"
	"weedd/daemon/client"
	"weedd/volume"
	"weedd/volume/base/testkit"
)

const octetStream = "application/octet-stream"

// Do sends a request to the node's volume server and returns status and body.
func (n *Node) Do(method, path string, body []byte) (status int, answer []byte, err error) {
	return n.request(method, n.Self.VolumeHTTP+path, body)
}

// Master sends a request to the node's master and returns status and body.
func (n *Node) Master(method, path string) (status int, answer []byte, err error) {
	return n.request(method, n.Self.MasterHTTP+path, nil)
}

func (n *Node) request(method, url string, body []byte) (status int, answer []byte, err error) {
	var header []string
	if body != nil {
		header = []string{"Content-Type", octetStream}
	}
	r, err := testkit.Send(n.cluster.HTTP, method, "http://"+url, body, header...)
	return r.Status, r.Body, err
}

func (c *Cluster) getJSON(url string, into any) error {
	body, err := testkit.Get(context.Background(), c.HTTP, url)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// MasterList returns the addresses of all nodes' masters, running or not, as --master takes them.
func (c *Cluster) MasterList() string {
	var all []string
	for _, n := range c.Nodes {
		if n.Self.MasterHTTP != "" {
			all = append(all, n.Self.MasterHTTP)
		}
	}
	return strings.Join(all, ",")
}

// View returns the cluster view of any running master.
func (c *Cluster) View() (v cluster.View, err error) {
	err = errors.New("no node runs")
	for _, n := range c.Running() {
		err = c.getJSON("http://"+n.Self.MasterHTTP+"/cluster/view", &v)
		if err == nil {
			return v, nil
		}
	}
	return v, err
}

// Operate requests an operation, as the command line does.
func (c *Cluster) Operate(op cluster.Operation) cluster.Outcome {
	c.T.Helper()
	out, err := c.TryOperate(op)
	if err != nil {
		c.T.Fatalf("%+v: %v", op, err)
	}
	return out
}

// TryOperate is Operate for operations that may be refused.
func (c *Cluster) TryOperate(op cluster.Operation) (cluster.Outcome, error) {
	var masters []string
	for _, n := range c.Nodes {
		if n.Running() && n.Self.MasterHTTP != "" {
			masters = append(masters, n.Self.MasterHTTP)
		}
	}
	tool, err := client.New(client.Options{Masters: masters, Dial: c.Dial})
	if err != nil {
		return cluster.Outcome{}, err
	}
	defer tool.Close()
	return tool.Operate(context.Background(), op)
}

// OrderShards orders that a volume goes into shards. It repeats the order until the leader knows the
// volume's size, and that shards save room. It does not wait for the shards.
func (c *Cluster) OrderShards(id volume.ID) {
	c.T.Helper()
	c.Await("the volume may go into shards", func() error {
		_, err := c.TryOperate(cluster.Operation{Code: &cluster.Code{Volumes: []volume.ID{id}}})
		return err
	})
}

// Load starts a client at each node, except those in without. They upload small files with a
// query such as "replication=001", and read them. A failed request fails the test.
func (c *Cluster) Load(query string, without ...*Node) *testkit.Load {
	return testkit.StartLoad(c.T, testkit.LoadOptions{Endpoints: c.Endpoints(query, without...), Client: c.HTTP})
}

// Endpoints returns where a load reaches the nodes, except those in without.
func (c *Cluster) Endpoints(query string, without ...*Node) (endpoints []testkit.Endpoint) {
	for _, n := range c.Nodes {
		if !slices.Contains(without, n) {
			endpoints = append(endpoints, testkit.Endpoint{Submit: "http://" + n.Self.MasterHTTP + "/submit?" + query, Files: "http://" + n.Self.VolumeHTTP + "/"})
		}
	}
	return endpoints
}

// DialGRPC returns a plain gRPC connection to a host:port, as SeaweedFS's programs make it.
// The caller closes it.
func (c *Cluster) DialGRPC(addr string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return c.Dial(ctx, "tcp", addr) }))
}

// MasterGRPC connects to the gRPC port of the node's master, until the test ends.
func (n *Node) MasterGRPC() *grpc.ClientConn { return n.dialGRPC(n.Self.MasterGRPC) }

// VolumeGRPC connects to the gRPC port of the node's volume server, until the test ends.
func (n *Node) VolumeGRPC() *grpc.ClientConn { return n.dialGRPC(n.Self.VolumeGRPC) }

func (n *Node) dialGRPC(port int) *grpc.ClientConn {
	t := n.cluster.T
	t.Helper()
	conn, err := n.cluster.DialGRPC(net.JoinHostPort(n.Config.Address, strconv.Itoa(port)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}
