package gossip

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"weedd/cluster"
	"weedd/volume/base/vnet"
)

// People know masters by their public ports. So an address to join may also be http://host:port:
// the master there is asked for its gossip address.

const (
	queryTimeout = time.Second
	maxResponse  = 4 << 10 // bytes, of headers and of body
)

// isURL reports whether addr is the public port of a master, and not a gossip address.
func isURL(addr string) bool { return strings.Contains(addr, "://") }

// resolveJoin returns the gossip addresses that an address to join leads to now.
func (m *Mesh) resolveJoin(ctx context.Context, addr string) (found []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	host := addr[strings.LastIndex(addr, "/")+1:]
	at, err := m.opts.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	if isURL(addr) {
		return m.queryMasters(ctx, addr, at)
	}
	for _, a := range at {
		found = append(found, a.String())
	}
	return found, nil
}

// queryMasters returns the gossip addresses of the masters behind url, whose host name resolves to the
// addresses at. It asks them by HTTP, unless another live member is already known at one of these addresses.
// If none answers like a master, it logs the advice for that once.
func (m *Mesh) queryMasters(ctx context.Context, url string, at []netip.AddrPort) (found []string, err error) {
	there := false
	var unknown []netip.AddrPort
	for _, a := range at {
		if n, ok := m.memberAt(a.String()); ok {
			found = append(found, n.Gossip)
			there = there || n.ID != m.opts.Self.ID
		} else {
			unknown = append(unknown, a)
		}
	}
	if there {
		return found, nil
	}
	responses, errs := make([]string, len(unknown)), make([]error, len(unknown))
	var all sync.WaitGroup
	for i, a := range unknown {
		all.Go(func() { responses[i], errs[i] = queryMaster(ctx, m.opts.Net, url, a) })
	}
	all.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, gossip := range responses {
		if gossip != "" {
			m.gossipByURL[unknown[i].String()] = gossip
			found = append(found, gossip)
		} else if errs[i] == errPortCloses && m.gossipByURL[unknown[i].String()] != "" {
			errs[i] = io.EOF // a master has answered there before, so the port is right, and needs no advice
		}
	}
	if len(found) > 0 {
		delete(m.loggedByURL, url)
		return found, nil
	}
	err = errors.Join(errs...)
	if wrong := new(wrongPortError); errors.As(err, &wrong) && m.loggedByURL[url] != wrong.Error() {
		m.loggedByURL[url] = wrong.Error()
		m.opts.Log.Warn("a node that gossip.join names cannot be joined: "+wrong.what, "join", url, "instead", wrong.instead)
	}
	return nil, err
}

func (m *Mesh) memberAt(http string) (cluster.Node, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, n := range m.nodes {
		if n.Alive && (n.MasterHTTP == http || n.Gossip == m.gossipByURL[http]) {
			return n, true
		}
	}
	return cluster.Node{}, false
}

// wrongPortError is the error for a port that answers, but not like a weedd master.
type wrongPortError struct{ what, instead string }

func (e *wrongPortError) Error() string { return e.what + "; " + e.instead }

const joinAdvice = "write http://HOST:PORT with that master's master.http port (default 9333), or HOST:PORT with its gossip port (default 7946)"

// errPortCloses is also what a host with the key disks causes while none of its masters works.
var errPortCloses = &wrongPortError{"that port does not speak HTTP, or no master works behind it now", joinAdvice}

// queryMaster asks the master at one address of url for its gossip address. The response need
// not be trusted: a host with another cluster key cannot be joined.
func queryMaster(ctx context.Context, network vnet.Net, url string, at netip.AddrPort) (gossip string, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	elsewhere := false
	transport := &http.Transport{ // ignores proxies from the environment, which are for clients
		DialContext: func(_ context.Context, _, _ string) (net.Conn, error) { // its own context outlives the request
			conn, err := network.Dial(ctx, at.String(), net.KeepAliveConfig{})
			if err != nil {
				return nil, err
			}
			local, ok := conn.LocalAddr().(*net.TCPAddr)
			elsewhere = ok && !at.Addr().IsLoopback() && local.AddrPort().Addr().Unmap() != at.Addr()
			return conn, conn.SetDeadline(time.Now().Add(queryTimeout))
		},
		// The certificate is not checked. The response is only an address, and the cluster key
		// decides who is joined there. Certificates of public ports are issued for the names that
		// clients use.
		TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: true},
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: maxResponse,
	}
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/cluster/gossip", nil)
	if err != nil {
		return "", fmt.Errorf("ask %s: %w", url, err)
	}
	res, err := client.Do(req)
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "", &wrongPortError{"that port does not use TLS", "write http:// before it"}
	case errors.Is(err, io.EOF):
		return "", errPortCloses
	case err != nil:
		return "", err // it names the URL
	}
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxResponse))
	if err != nil {
		return "", fmt.Errorf("ask %s: %w", url, err)
	}
	return parseMasterResponse(res, body, elsewhere)
}

// parseMasterResponse reads the response of a master. elsewhere says that the master is on
// another host.
func parseMasterResponse(res *http.Response, body []byte, elsewhere bool) (gossip string, err error) {
	var response struct {
		Gossip string
		Node   string
	}
	if res.StatusCode == http.StatusBadRequest && strings.Contains(string(body), "HTTPS") {
		return "", &wrongPortError{"that port uses TLS", "write https:// before it"}
	}
	if res.StatusCode == http.StatusOK {
		err = json.Unmarshal(body, &response)
	}
	addr, bad := netip.ParseAddrPort(response.Gossip)
	switch {
	case err != nil || bad != nil || response.Node == "":
		return "", &wrongPortError{fmt.Sprintf("the server there is not a weedd master, or is too old: %s %s", clip(res.Header.Get("Server")), res.Status), joinAdvice}
	case elsewhere && addr.Addr().IsLoopback():
		return "", &wrongPortError{"that master is reachable only from its own host, at " + response.Gossip, "set address in its configuration to one that other hosts can reach"}
	}
	return response.Gossip, nil
}

func clip(s string) string { return s[:min(len(s), 60)] }
