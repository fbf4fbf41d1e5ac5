package doctor

import (
	"crypto/x509"
	"net"
	"net/netip"
	"reflect"
	"testing"

	"weedd/daemon/config"
)

func TestTheFloatingAddressIsHeldAgainstHostAndConfiguration(t *testing.T) {
	t.Parallel()
	cert := writeCertificate(t, &x509.Certificate{IPAddresses: []net.IP{net.ParseIP("10.0.0.50"), net.ParseIP("10.9.0.50"), net.ParseIP("2001:db8::50")}})
	var local []net.Addr
	for _, text := range []string{"10.0.0.1/24", "2001:db8::1/64", "10.9.0.50/24"} {
		ip, subnet, _ := net.ParseCIDR(text)
		local = append(local, &net.IPNet{IP: ip, Mask: subnet.Mask})
	}
	for name, c := range map[string]struct {
		cert, publicURL, s3Host string
		want                    Floating
	}{
		"all is well":              {cert, "", "", Floating{Address: "10.0.0.50"}},
		"IPv6":                     {cert, "", "::", Floating{Address: "2001:db8::50"}},
		"only its own subnet":      {cert, "", "", Floating{Address: "10.9.0.50", OffSubnet: true}},
		"not in the certificate":   {cert, "", "", Floating{Address: "10.0.0.51", Uncertified: true}},
		"nor as the public URL":    {cert, "https://10.0.0.51", "", Floating{Address: "10.0.0.51", Uncertified: true}},
		"clients use a name":       {cert, "https://s3.example.org", "", Floating{Address: "10.0.0.51"}},
		"no TLS":                   {"", "", "", Floating{Address: "10.0.0.51"}},
		"S3 at the host's address": {cert, "", "10.0.0.1", Floating{Address: "10.0.0.50", S3Host: "10.0.0.1"}},
	} {
		var cfg config.Config
		cfg.Master.FloatingAddress = netip.MustParseAddr(c.want.Address)
		cfg.TLS.Cert, cfg.S3.PublicURL, cfg.S3.HTTP.Host = c.cert, c.publicURL, c.s3Host
		if got := aboutFloating(cfg, local); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestOnlyMastersThatAnswerMustAgreeOnTheFloatingAddress(t *testing.T) {
	t.Parallel()
	f := fit()
	f.Others = []Other{{Volume: "10.0.0.2:8080", State: &State{}}, {Master: "10.0.0.3:9333"}}
	var found findings
	checkFloating(f, &found)
	if found.all != nil {
		t.Errorf("%+v", found.all)
	}
}
