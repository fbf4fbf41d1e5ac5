package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unicode"

	"weedd/volume"
)

// masterPort is the default port of masters.
const masterPort = "9333"

// parseMasters parses a list of addresses. Each string may hold several, separated by
// commas or spaces.
func parseMasters(given []string, security Security) (bases []string, err error) {
	between := func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }
	for _, s := range strings.FieldsFunc(strings.Join(given, ","), between) {
		base, err := BaseURL(security.Address(s), masterPort)
		if err != nil {
			return nil, fmt.Errorf("master %w", err)
		}
		bases = append(bases, base)
	}
	if len(bases) == 0 {
		return nil, errors.New("no master given; an address looks like 192.168.100.117:9333")
	}
	return bases, nil
}

// BaseURL parses the address of a server: host or host:port, with or without http:// or
// https://.
func BaseURL(s, defaultPort string) (string, error) {
	scheme, host, found := strings.Cut(s, "://")
	if !found {
		scheme, host = "http", s
	}
	if net.ParseIP(host) != nil && strings.Contains(host, ":") {
		host = "[" + host + "]" // an IPv6 address without brackets
	}
	u, err := url.Parse(strings.ToLower(scheme) + "://" + host)
	if err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https") || strings.Trim(u.Path, "/") != "" {
		return "", fmt.Errorf("address %q: expected host:port, such as 192.168.100.117:%s", s, defaultPort)
	}
	if u.Port() == "" {
		u.Host = net.JoinHostPort(u.Hostname(), defaultPort)
	}
	return u.Scheme + "://" + u.Host, nil
}

// Masters returns the base URLs of the masters, as http://host:port.
func (c *Client) Masters() []string { return append([]string(nil), c.masters...) }

// NoMasterError says that no master could be reached for a long time, and why.
type NoMasterError struct {
	Took time.Duration
	Why  []error // one error per master
}

func (e *NoMasterError) Error() string {
	text := "no master answered"
	if took := e.Took.Round(time.Second / 10); took > 0 {
		text += " in " + took.String()
	}
	return text + ": " + oneLine(e.Why)
}

// Unwrap returns the errors of all masters.
func (e *NoMasterError) Unwrap() []error { return e.Why }

const (
	longestProbe = time.Second            // timeout for one probe of a master
	probeOthers  = 300 * time.Millisecond // timeout once another master has answered
	probePause   = 200 * time.Millisecond // before the masters are probed again
)

// Await returns when a master answers, or after Patience with a *NoMasterError. It
// reports to Options.Notice what it waits for, and which addresses have no master.
func (c *Client) Await(ctx context.Context) error {
	began, told := time.Now(), false
	select {
	case c.asking <- struct{}{}: // one goroutine asks at a time; the others use its result
		defer func() { <-c.asking }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	for {
		answers, strange := c.askAll(ctx)
		took := time.Since(began)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case answers:
			c.met.Store(true)
			if told {
				c.notice("a master responded; continuing")
			}
			for _, err := range strange {
				if !c.told[err.Error()] {
					c.told[err.Error()] = true
					c.notice(err.Error())
				}
			}
			return nil
		case took >= c.opt.Patience || !slices.ContainsFunc(strange, func(err error) bool { return !isTLSError(err) }):
			return &NoMasterError{took, strange}
		case took >= longestProbe && !told:
			told = true
			c.notice(fmt.Sprintf("waiting up to %s for a master: %s", c.opt.Patience, oneLine(strange)))
		}
		select {
		case <-ctx.Done():
		case <-time.After(probePause):
		}
	}
}

func (c *Client) notice(line string) {
	if c.opt.Notice != nil {
		c.opt.Notice(line)
	}
}

// askAll asks every master whether it is there. Any answer counts, because a proxy may
// pass on only part of the API. strange lists masters that gave no answer or an
// unexpected one.
func (c *Client) askAll(ctx context.Context) (answers bool, strange []error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	enough := time.AfterFunc(longestProbe, func() { cancel(errors.New("timed out")) })
	defer enough.Stop()
	met := make([]error, len(c.masters))
	var one atomic.Bool
	var asked sync.WaitGroup
	for i, m := range c.masters {
		asked.Go(func() {
			_, err := c.MasterStatus(ctx, m)
			var said *RequestError
			switch addr := m[strings.LastIndexByte(m, '/')+1:]; {
			case err == nil || !errors.As(err, &said):
			case said.Status == 0 && isTLSError(said):
				met[i] = said.Err
				return
			case said.Status == 0:
				met[i] = fmt.Errorf("master %s does not answer: %w", addr, plainly(said.Err))
				return
			case !errors.Is(err, volume.ErrUnauthorized) && !(said.Err == nil && Temporary(err)):
				met[i] = fmt.Errorf("%s does not respond like a master; the default master port is %s", addr, masterPort)
			}
			if !one.Swap(true) {
				enough.Reset(probeOthers)
			}
		})
	}
	asked.Wait()
	return one.Load(), slices.DeleteFunc(met, func(err error) bool { return err == nil })
}

// plainly shortens a connection error to its cause, without the address.
func plainly(err error) error {
	var missing *net.DNSError
	var number syscall.Errno
	switch {
	case errors.As(err, &missing) && missing.IsNotFound:
		return errors.New("no such host")
	case errors.As(err, &number):
		return number
	}
	return err
}

// noneReached reports whether the last request to every master failed to reach it.
func (c *Client) noneReached() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !slices.ContainsFunc(c.masters, func(m string) bool { return c.down[m].IsZero() })
}

// oneLine joins errors with semicolons.
func oneLine(all []error) string {
	var said []string
	for _, err := range all {
		said = append(said, err.Error())
	}
	return strings.Join(said, "; ")
}
