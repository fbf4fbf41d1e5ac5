package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/targets/s3client"
)

// ErrNoGateway says that the masters answer, but none of their ports of S3 does, as behind a firewall.
var ErrNoGateway = errors.New("this host reaches no S3 port of weedd")

// Gateway returns how this host reaches a port of S3, without credentials.
func (c *Cluster) Gateway(ctx context.Context) (s3client.Options, error) {
	view, err := c.Summary(ctx, cluster.ViewQuery{})
	if err != nil || view.S3 == nil {
		return s3client.Options{}, cmp.Or(err, ErrNoGateway)
	}
	var master *url.URL
	err = c.masters.try(ctx, "", func(address string) (err error) {
		master, err = url.Parse(address)
		return err
	})
	if err != nil {
		return s3client.Options{}, err
	}
	gateway, failure := c.gateway, ErrNoGateway
	for _, address := range view.S3.Addresses() {
		_, port, _ := net.SplitHostPort(address)
		for _, host := range []string{address, net.JoinHostPort(master.Hostname(), port)} { // a certificate may have only the name
			gateway.Endpoint = master.Scheme + "://" + host
			err := checkGateway(ctx, gateway)
			if err == nil || ctx.Err() != nil {
				return gateway, ctx.Err()
			}
			failure = fmt.Errorf("%w: %s: %v", ErrNoGateway, gateway.Endpoint, err)
		}
	}
	return s3client.Options{}, failure
}

// checkGateway asks for a path that only weedd serves, since another store may have that port on this host.
func checkGateway(ctx context.Context, gateway s3client.Options) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	client, err := s3client.New(gateway)
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.Do(ctx, s3client.Request{Method: http.MethodGet, Key: "_health"}, nil)
	return err
}
