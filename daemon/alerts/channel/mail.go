package channel

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	netmail "net/mail"
	"net/textproto"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"

	gomail "github.com/wneessen/go-mail"
)

const mailLimit = 50_000 // bytes

// mail hands messages to a relay.
type mail struct {
	url      *url.URL
	port     int
	from     string
	to       []string
	startTLS gomail.TLSPolicy
}

var errMailURL = errors.New("write a URL for mail as smtp://USER:PASSWORD@HOST:PORT?from=ADDRESS&to=ADDRESS; " +
	howToEscape)

func newMail(u *url.URL) (sender, error) {
	query, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, "+", "%2B")) // as in me+weedd@example.org
	if err != nil || strings.Trim(u.Path, "/") != "" {
		return nil, errMailURL
	}
	for name := range query {
		if name != "from" && name != "to" && name != "tls" {
			return nil, errMailURL
		}
	}
	from, fromErr := netmail.ParseAddress(query.Get("from"))
	to, toErr := netmail.ParseAddressList(strings.Join(query["to"], ","))
	if fromErr != nil || toErr != nil {
		return nil, fmt.Errorf("from and to must be mail addresses; %w", errMailURL)
	}
	m := mail{url: u, from: from.String()}
	for _, address := range to {
		m.to = append(m.to, address.String())
	}
	m.port, err = strconv.Atoi(cmp.Or(u.Port(), usualPort(u)))
	if err != nil || m.port < 1 || m.port > 65535 {
		return nil, errMailURL
	}
	m.startTLS, err = startTLSPolicy(u, query.Get("tls"))
	return m, err
}

func usualPort(u *url.URL) string {
	switch {
	case u.Scheme == "smtps":
		return "465"
	case u.User != nil:
		return "587"
	}
	return "25"
}

func startTLSPolicy(u *url.URL, setting string) (gomail.TLSPolicy, error) {
	isLocal := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	switch {
	case setting != "" && (setting != "off" || u.User != nil || u.Scheme == "smtps"):
		return 0, errors.New("tls can only be off, and only for smtp:// without a password")
	case u.User != nil:
		return gomail.TLSMandatory, nil
	case setting == "off", isLocal: // a local relay usually has signed its own certificate
		return gomail.NoTLS, nil
	}
	return gomail.TLSOpportunistic, nil
}

// send writes a letter to each recipient, since the library gives a letter up if the relay refuses one of them.
func (m mail) send(ctx context.Context, n Network, message Message) error {
	var letters []*gomail.Msg
	for _, to := range m.to {
		letter := gomail.NewMsg(gomail.WithNoDefaultUserAgent())
		if err := errors.Join(letter.From(m.from), letter.To(to)); err != nil {
			return errMailURL
		}
		letter.Subject(message.Subject)
		letter.SetGenHeader("Auto-Submitted", "auto-generated")
		letter.SetBodyString(gomail.TypeTextPlain, message.Body(mailLimit))
		letters = append(letters, letter)
	}
	client, err := gomail.NewClient(m.url.Hostname(), m.options(ctx, n)...)
	if err == nil {
		err = client.DialAndSendWithContext(ctx, letters...)
	}
	undelivered := slices.DeleteFunc(letters, (*gomail.Msg).IsDelivered)
	switch len(undelivered) {
	case 0: // also with an error, since some relays hang up without a goodbye
		return nil
	case len(m.to):
		return m.explain(ctx, err)
	}
	return fmt.Errorf("%w: %w", ErrPartly, m.explain(ctx, err))
}

func (m mail) options(ctx context.Context, n Network) []gomail.Option {
	trust := &tls.Config{ServerName: m.url.Hostname(), RootCAs: n.Roots}
	// The library obeys a context only while it dials, and leaves the connection open after a failed login.
	dial := func(context.Context, string, string) (net.Conn, error) {
		conn, err := n.dial(ctx, "tcp", net.JoinHostPort(m.url.Hostname(), strconv.Itoa(m.port)))
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		if m.url.Scheme == "smtps" {
			return tls.Client(conn, trust), nil
		}
		return conn, nil
	}
	options := []gomail.Option{
		gomail.WithDialContextFunc(dial), gomail.WithTLSConfig(trust), gomail.WithTLSPolicy(m.startTLS),
		gomail.WithTimeout(Timeout), gomail.WithoutNoop(),
	}
	if name := m.greeting(); name != "" {
		options = append(options, gomail.WithHELO(name))
	}
	if m.url.Scheme == "smtps" {
		options = append(options, gomail.WithSSL())
	}
	if user := m.url.User; user != nil {
		password, _ := user.Password()
		options = append(options, gomail.WithUsername(user.Username()), gomail.WithPassword(password),
			gomail.WithOpportunisticSMTPAuth(gomail.SMTPAuthPlain, gomail.SMTPAuthLogin))
	}
	return options
}

// greeting returns the sender's domain if this host's name has no dot, since strict relays refuse such a name.
// It returns "" if the host's name will do.
func (m mail) greeting() string {
	if host, _ := os.Hostname(); strings.Contains(host, ".") {
		return ""
	}
	_, domain, _ := strings.CutLast(strings.TrimSuffix(m.from, ">"), "@")
	if strings.ContainsFunc(domain, func(r rune) bool { return r > unicode.MaxASCII }) {
		return ""
	}
	return domain
}

// badCredentials is the code by which a relay refuses a login.
const badCredentials = 535

func (m mail) explain(ctx context.Context, err error) error {
	cause := explain(ctx, err, m.url)
	reply, isReply := errors.AsType[*textproto.Error](err)
	switch {
	case isReply && reply.Code == badCredentials:
		return fmt.Errorf("the relay refuses the user or the password (%w)", explain(ctx, reply, m.url))
	case strings.Contains(err.Error(), "does not support STARTTLS"): // the library has only this text for it
		return errors.New("the relay offers no STARTTLS, and a password needs TLS; use another port, or smtps://")
	case m.url.Scheme == "smtp" && m.port == 465:
		return fmt.Errorf("%w; port 465 needs smtps://", cause)
	}
	return cause
}
