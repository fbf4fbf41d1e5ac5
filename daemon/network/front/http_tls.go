package front

import (
	"crypto/tls"
	"net"

	"weedd/volume/base/vnet"
)

// The names of the protocols in a handshake.
const http1, http2 = "http/1.1", "h2"

// PreferHTTP1 gives HTTP/1.1 to the clients that offer both protocols. Go's HTTP/2 takes three times the processor
// time for a large response, and has no lane. Call it before Serve.
func (s *HTTP) PreferHTTP1() { s.protocols = []string{http1, http2} }

// completeTLS returns a copy of config with the port's protocols, and with full records from the start: a short
// response would otherwise take several writes on a new connection.
func (s *HTTP) completeTLS(config *tls.Config) *tls.Config {
	if config == nil {
		return nil
	}
	complete := config.Clone()
	complete.NextProtos, complete.DynamicRecordSizingDisabled = s.protocols, true
	if config.GetConfigForClient != nil {
		complete.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := config.GetConfigForClient(hello)
			return s.completeTLS(chosen), err
		}
	}
	return complete
}

// tlsListener accepts connections with TLS. http.Server does their handshakes.
type tlsListener struct {
	net.Listener
	config *tls.Config
}

// Accept implements net.Listener.
func (l tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return vnet.NewTLSConn(tls.Server, c, l.config), nil
}
