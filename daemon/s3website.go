package daemon

import (
	"net/url"
	"strconv"
	"strings"

	"weedd/daemon/s3/api"
)

// websites returns where browsers find the sites.
func (d *Daemon) websites(hasTLS bool) api.Websites {
	if d.s3.website == nil {
		return api.Websites{}
	}
	if public, err := url.Parse(d.cfg.S3.WebsiteURL); err == nil && public.Host != "" {
		return api.Websites{Scheme: public.Scheme, Domain: strings.ToLower(public.Hostname()), Port: public.Port()}
	}
	sites := api.Websites{Scheme: "http", Port: strconv.Itoa(portOf(d.s3.website.listener))}
	if hasTLS {
		sites.Scheme = "https"
	}
	return sites
}
