package channel

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

// The most bytes of a message.
const (
	pushLimit = 4000 // ntfy makes an attachment of more than 4096
	chatLimit = 2000 // Discord refuses more
)

// plain posts text, with the headers of ntfy.
type plain struct{ url *url.URL }

func (p plain) send(ctx context.Context, n Network, m Message) error {
	header := http.Header{"Content-Type": {"text/plain; charset=utf-8"}}
	header.Set("Title", mime.BEncoding.Encode("utf-8", m.Subject))
	if m.Urgent {
		header.Set("X-Priority", "high")
	}
	return n.request(ctx, http.MethodPost, p.url, header, []byte(m.Body(pushLimit)))
}

type gotify struct{ url *url.URL }

func (g gotify) send(ctx context.Context, n Network, m Message) error {
	priority := 5 // from 4 on a phone makes a sound, and from 8 on it shows the message at once
	if m.Urgent {
		priority = 8
	}
	return n.postJSON(ctx, g.url, map[string]any{"title": m.Subject, "message": m.Body(pushLimit), "priority": priority})
}

// slack posts to the incoming webhook of Slack, and of the chats that imitate it.
type slack struct{ url *url.URL }

func (s slack) send(ctx context.Context, n Network, m Message) error {
	for limit := chatLimit; ; limit -= chatLimit / 20 {
		text := escapeForChat(m.Subject) + "\n```\n" + escapeForChat(m.Body(limit)) + "```"
		if len(text) <= chatLimit || limit <= 0 {
			return n.postJSON(ctx, s.url, map[string]any{"text": text})
		}
	}
}

const invisibleSpace = "\u200b"

var (
	chatMarkup  = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "``", "`"+invisibleSpace+"`"+invisibleSpace)
	chatMention = regexp.MustCompile(`(?i)@(everyone|here|channel|all)\b`)
)

// escapeForChat keeps text from ending its block of code, and from calling anybody.
func escapeForChat(text string) string {
	return chatMention.ReplaceAllString(chatMarkup.Replace(text), "@"+invisibleSpace+"$1")
}

// Beat tells a monitor that the store lives. It sends a GET, since older releases of Uptime Kuma refuse a POST.
func (n Network) Beat(ctx context.Context, to Address) error {
	u, err := to.heartbeatURL()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return n.request(ctx, http.MethodGet, u, http.Header{}, nil)
}

func (a Address) heartbeatURL() (*url.URL, error) {
	u, err := a.url()
	if errors.Is(err, errScheme) || err == nil && !isHTTP(u.Scheme) {
		return nil, errors.New("the URL must begin with https:// or http://; or write the absolute path of a file with it")
	}
	return u, err
}

func (n Network) postJSON(ctx context.Context, u *url.URL, fields map[string]any) error {
	body, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	return n.request(ctx, http.MethodPost, u, http.Header{"Content-Type": {"application/json"}}, body)
}

// request follows no redirect, which would turn a POST into a GET, and then report success.
func (n Network) request(ctx context.Context, method string, u *url.URL, header http.Header, body []byte) error {
	req, err := http.NewRequestWithContext(ctx, method, u.String(), bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is not valid")
	}
	req.Header = header
	req.Header.Set("User-Agent", "weedd")
	if u.User != nil {
		password, _ := u.User.Password()
		req.SetBasicAuth(u.User.Username(), password)
	}
	transport := &http.Transport{
		DialContext: n.dial, Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: n.Roots},
		TLSHandshakeTimeout: Timeout, DisableKeepAlives: true,
	}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return explain(ctx, err, u)
	}
	_ = resp.Body.Close() // it may repeat the URL
	return refusal(resp.StatusCode)
}

// refusal explains the status of an answer; nil for success.
func refusal(status int) error {
	var advice string
	switch {
	case status/100 == 2:
		return nil
	case status/100 == 3:
		advice = "write the URL to which it redirects"
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		advice = "check the token, or the user and the password"
	case status == http.StatusTooManyRequests:
		advice = "the service limits its messages"
	case status/100 == 4:
		advice = "check the URL's path, and that it begins with slack+ for a chat or gotify+ for Gotify"
	default:
		advice = "the service has trouble"
	}
	return fmt.Errorf("it answers %d %s; %s", status, http.StatusText(status), advice)
}
