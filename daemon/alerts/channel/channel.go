// Package channel sends one message by mail, or to a service such as ntfy, Gotify or Slack.
//
// The URL of a channel is a secret, and so is its host. No error of this package has any part of it.
package channel

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"weedd/volume/base/textfile"
)

// Timeout is how long a delivery may take.
const Timeout = 15 * time.Second

// Address is what the configuration has of a channel: its URL, or the absolute path of a file with that.
type Address string

// Hidden stands for a URL wherever an Address is printed.
const Hidden = "(a hidden URL)"

func (a Address) String() string {
	if a == "" || a.IsFile() {
		return string(a)
	}
	return Hidden
}

// IsFile reports whether a names a file.
func (a Address) IsFile() bool { return filepath.IsAbs(string(a)) }

// ID is the same at all masters that have the channel, and does not reveal it.
func (a Address) ID() string {
	sum := sha256.Sum256([]byte(a))
	return fmt.Sprintf("%x", sum[:4])
}

// Check says what is wrong with the URL of a channel.
func (a Address) Check() error {
	_, err := a.open()
	return err
}

// CheckHeartbeat says what is wrong with the URL of a heartbeat.
func (a Address) CheckHeartbeat() error {
	_, err := a.heartbeatURL()
	return err
}

// Message is what a channel delivers.
type Message struct {
	Subject string // one line
	Urgent  bool
	// Body returns the text, in at most so many bytes.
	Body func(limit int) string
}

// Network is the way to the channels. The zero value is that of the host.
type Network struct {
	Dial  func(ctx context.Context, network, address string) (net.Conn, error)
	Roots *x509.CertPool
}

// ErrPartly is the error of a mail that has reached some of its recipients.
var ErrPartly = errors.New("only some recipients get the mail")

// Send delivers a message, or says why that has failed.
func (n Network) Send(ctx context.Context, to Address, m Message) error {
	s, err := to.open()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return s.send(ctx, n, m)
}

// A sender is one kind of channel.
type sender interface {
	send(context.Context, Network, Message) error
}

func (a Address) open() (sender, error) {
	u, err := a.url()
	if err != nil {
		return nil, err
	}
	kind, scheme, _ := strings.Cut(u.Scheme, "+")
	switch {
	case u.Scheme == "smtp", u.Scheme == "smtps":
		return newMail(u)
	case isHTTP(u.Scheme):
		return plain{u}, nil
	case kind == "slack" && isHTTP(scheme):
		u.Scheme = scheme
		return slack{u}, nil
	case kind == "gotify" && isHTTP(scheme):
		u.Scheme = scheme
		return gotify{u}, nil
	}
	return nil, errScheme
}

func isHTTP(scheme string) bool { return scheme == "https" || scheme == "http" }

var errScheme = errors.New("the URL must begin with https://, slack+https://, gotify+https://, smtp:// or smtps://; " +
	"or write the absolute path of a file with the URL")

// url returns the URL. It reads a file anew each time, so that a changed password needs no reload.
func (a Address) url() (_ *url.URL, err error) {
	text := string(a)
	if a.IsFile() {
		if text, err = textfile.ReadSecret(text); err != nil {
			return nil, err
		}
	}
	text = textfile.Unquote(strings.TrimSpace(text))
	switch {
	case strings.ContainsAny(text, "\r\n"):
		return nil, errors.New("there are several lines; each URL needs a file or an item of its own")
	case !strings.Contains(text, "://"):
		return nil, errScheme
	}
	u, err := url.Parse(strings.ReplaceAll(escapeLogin(text), " ", "%20"))
	if err != nil || u.Hostname() == "" || strings.Contains(text, "#") {
		return nil, errors.New("the URL is not valid; " + howToEscape)
	}
	return u, nil
}

var (
	login           = regexp.MustCompile(`^[^/]*//[^/?#]*@`)
	refusedInALogin = regexp.MustCompile(`[^\w%:/@+.-]`)
)

// escapeLogin lets a user and a password have any character but those of howToEscape.
func escapeLogin(text string) string {
	start := login.FindString(text)
	return refusedInALogin.ReplaceAllStringFunc(start, url.PathEscape) + text[len(start):]
}

const howToEscape = "in a password, write %23 for #, %25 for %, %2F for / and %3F for ?"

func (n Network) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if n.Dial == nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return n.Dial(ctx, network, address)
}

// explain returns the cause of a failure in the operator's words, without any part of u.
func explain(ctx context.Context, err error, u *url.URL) error {
	if timeout, ok := errors.AsType[net.Error](err); ctx.Err() != nil || ok && timeout.Timeout() {
		return fmt.Errorf("no answer within %v; check the port and the firewall", Timeout)
	}
	if failure, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Errorf("its host name cannot be looked up: %s", failure.Err)
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return errors.New("its certificate is for another host name than the one in the URL")
	}
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return errors.New("this host does not trust its certificate; " +
			"add the authority to the host's, or name its file in SSL_CERT_FILE, and restart weedd")
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return errors.New("its port does not begin with TLS; use another port, or the URL without the s")
	}
	if failure, ok := errors.AsType[*net.OpError](err); ok {
		err = failure.Err // without the addresses
	}
	text := err.Error()
	password, _ := u.User.Password()
	for _, secret := range []string{password, u.User.Username(), u.Hostname()} {
		if len(secret) > 3 { // a shorter one is a part of many words
			text = strings.ReplaceAll(text, secret, "…")
		}
	}
	return errors.New(textfile.EscapeLine(fmt.Sprintf("%.300s", text)))
}
