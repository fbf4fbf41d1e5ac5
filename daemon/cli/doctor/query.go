package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/daemon/config"
	"weedd/daemon/config/datadir"
	"weedd/daemon/network/certs"
	"weedd/daemon/network/internalnet"
	"weedd/volume"
	"weedd/volume/base/peercall"
	"weedd/volume/base/vnet"
)

// queryTimeout is how long a node may take to report its state.
const queryTimeout = 2 * time.Second

// examiner asks the nodes of a cluster, using its key.
type examiner struct {
	cfg    config.Config
	dialer internalnet.Dialer
	pool   *internalnet.Pool
}

// QueryCluster asks the daemon of this host and those of others for their state, has them
// try one another's ports, and records the responses in f. home reads the data directory.
// adminToken is for a node that has made its own key from it; "" for any other.
func QueryCluster(ctx context.Context, network vnet.Net, cfg config.Config, adminToken string, home func() datadir.Summary, f *Facts) error {
	trust, err := loadTrust(cfg, adminToken)
	f.NotQueried = err != nil
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("this host's daemon and the other nodes, because querying them needs the cluster key: %w", err)
	}
	if err != nil {
		return fmt.Errorf("this host's daemon and the other nodes: %w", err)
	}
	dialer := internalnet.Dialer{Net: network, Trust: trust}
	e := examiner{cfg, dialer, internalnet.NewPool(dialer)}
	defer e.pool.Close()
	f.Self, err = e.state(ctx, cfg.InternalAddr(), "")
	id, members := "", []Member(nil)
	if f.Self != nil {
		f.Runs, f.OtherKey = true, false
		f.ClusterID, id, members = f.Self.ClusterID, f.Self.Node, f.Self.Members
	} else {
		f.Old, f.OtherKey = errors.Is(err, peercall.ErrUnknownCall), e.hasOtherKey(ctx, cfg.InternalAddr())
		h := home()
		f.Runs, f.ClusterID, id = h.Runs || f.Old, h.ClusterID, h.Node
		members = e.findMembers(ctx, h.Members)
	}
	members = slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return id != "" && m.ID == id || m.Internal == cfg.InternalAddr() })
	f.Others = make([]Other, len(members))
	var all sync.WaitGroup
	for i, m := range members {
		all.Go(func() { f.Others[i] = e.examine(ctx, m, f.Self != nil, id) })
	}
	all.Wait()
	f.Others = withoutRemoved(f.Others, f.Self)
	return nil
}

// withoutRemoved leaves out the silent nodes that some master calls removed. Nobody should start those again.
func withoutRemoved(others []Other, self *State) []Other {
	var removed []cluster.NodeID
	if self != nil {
		removed = slices.Clone(self.Removed)
	}
	for _, o := range others {
		if o.State != nil {
			removed = append(removed, o.State.Removed...)
		}
	}
	return slices.DeleteFunc(others, func(o Other) bool { return o.State == nil && slices.Contains(removed, cluster.NodeID(o.ID)) })
}

func loadTrust(cfg config.Config, adminToken string) (*internalnet.Trust, error) {
	key, err := certs.ClusterKey(cfg)
	if err != nil {
		return nil, err
	}
	if adminToken != "" {
		key = internalnet.KeyOfToken(adminToken)
	}
	return certs.LoadTrust(cfg, key, "")
}

// call calls a method of the node at addr, and waits for it no longer than within. If node is "", any
// node at that address may answer.
func call[Req, Resp any](ctx context.Context, e examiner, addr, node string, method peercall.Method[Req, Resp], within time.Duration, req Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	return method.Call(ctx, peercall.Connect(e.pool, addr, volume.NodeID(node), "doctor"), req)
}

// state asks a node for its state. The result is nil if there is an error.
func (e examiner) state(ctx context.Context, addr, node string) (*State, error) {
	s, err := call(ctx, e, addr, node, methodState, queryTimeout, struct{}{})
	if err != nil {
		return nil, err
	}
	return &s, nil
}

// hasOtherKey reports whether the node at addr has another cluster key.
func (e examiner) hasOtherKey(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := e.dialer.Dial(ctx, internalnet.ProtoGRPC, addr, "")
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, internalnet.ErrPeer)
}

// findMembers asks nodes for the members of the cluster: those that the data directory
// remembers, and those in gossip.join. It assumes that they have the same internal port
// as this node.
func (e examiner) findMembers(ctx context.Context, remembered []string) []Member {
	var hosts []string
	for _, addr := range append(remembered, e.cfg.Join()...) {
		host, _, err := net.SplitHostPort(addr[strings.LastIndexByte(addr, '/')+1:])
		if err == nil && host != e.cfg.Address && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	found := make([]*State, len(hosts))
	var all sync.WaitGroup
	for i, host := range hosts {
		all.Go(func() {
			found[i], _ = e.state(ctx, net.JoinHostPort(host, strconv.Itoa(e.cfg.Internal.Port)), "")
		})
	}
	all.Wait()
	for _, s := range found {
		if s != nil {
			return s.Members
		}
	}
	var members []Member // nobody answered: all we have is the hosts
	for _, host := range hosts {
		members = append(members, Member{
			Internal: net.JoinHostPort(host, strconv.Itoa(e.cfg.Internal.Port)), Gossip: net.JoinHostPort(host, strconv.Itoa(e.cfg.Gossip.Port))})
	}
	return members
}

// examine asks another node for its state, and has it and this host try each other's
// ports. self says that the daemon here can be asked as well.
func (e examiner) examine(ctx context.Context, m Member, self bool, id string) Other {
	o := Other{Member: m}
	var all sync.WaitGroup
	all.Go(func() {
		if self {
			if a, err := call(ctx, e, e.cfg.InternalAddr(), "", methodReach, 2*reachTimeout, reachRequest{m.ID}); err == nil {
				o.From = a.Ways
				return
			}
		}
		o.From = tryPorts(ctx, m, e.dialer.Probe, nil)
	})
	all.Go(func() {
		state, err := e.state(ctx, m.Internal, m.ID)
		o.State, o.Old = state, errors.Is(err, peercall.ErrUnknownCall)
		if state == nil && !o.Old {
			o.Key = e.hasOtherKey(ctx, m.Internal)
			return
		}
		sentAt := time.Now() // the connection is already open, so the response comes at once
		if a, err := call(ctx, e, m.Internal, m.ID, internalnet.MethodPing, queryTimeout, struct{}{}); err == nil {
			took := time.Since(sentAt)
			if ahead := time.Unix(0, a.Now).Sub(sentAt.Round(0).Add(took / 2)); ahead.Abs() > took {
				o.Ahead = ahead
			}
		}
		if a, err := call(ctx, e, m.Internal, m.ID, methodReach, 2*reachTimeout, reachRequest{id}); err == nil {
			o.To = a.Ways
		}
	})
	all.Wait()
	return o
}

// InspectJoins checks where the addresses of gossip.join lead.
func InspectJoins(ctx context.Context, cfg config.Config) []Join {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	own, _ := config.HostAddresses()
	list := cfg.Join()
	joins := make([]Join, len(list))
	var all sync.WaitGroup
	for i, addr := range list {
		all.Go(func() {
			j := &joins[i]
			j.Addr = addr
			host, port, _ := net.SplitHostPort(addr[strings.LastIndexByte(addr, '/')+1:])
			at, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			if err != nil {
				j.Err = err.Error()
				return
			}
			mine := cfg.Gossip.Port
			if strings.Contains(addr, "://") {
				mine = cfg.Master.HTTP.Port
			}
			j.Own = port == strconv.Itoa(mine) && !slices.ContainsFunc(at, func(ip netip.Addr) bool {
				return !ip.IsLoopback() && !slices.Contains(own, ip.Unmap())
			})
		})
	}
	all.Wait()
	return joins
}

// AboutNode returns the facts that the configuration states about a node. memory is what the
// process may use.
func AboutNode(cfg config.Config, memory int64) Facts {
	f := Facts{Address: cfg.Address, Loopback: cfg.Loopback(), FileSize: int64(cfg.Limits.FileSize), Coding: cfg.Master.CodeAfter > 0, KeyFile: cfg.ClusterKey,
		Limits: OwnLimits(memory), Certificates: certs.Expiries(cfg)}
	if cfg.Has(cluster.RoleMaster) {
		f.Expect, f.IsSilent = cfg.Master.Expect, !cfg.Alerts.IsOn()
		f.BadChannels = cfg.Alerts.Faults()
	}
	f.S3 = cfg.HasS3()
	if f.S3 {
		f.Uncertified = uncertifiedHosts(cfg.TLS.Cert, cfg.S3.Domains)
	}
	return f
}
