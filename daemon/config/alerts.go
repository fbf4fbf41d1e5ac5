package config

import (
	"regexp"
	"slices"
	"strings"

	"weedd/daemon/alerts/channel"
)

const (
	alertsToKey  = "alerts.to"
	heartbeatKey = "alerts.heartbeat"
)

// nextAddress matches the separator in a list of channels, and the beginning of the next one. A comma or a space
// may also be a part of a URL.
var nextAddress = regexp.MustCompile(`["']?[,;\s]+["']?((?:[a-z+]+:/)?/)`)

// parseAddresses splits a list of channels. It returns nil for an empty one, as in the defaults.
func parseAddresses(text string) (addresses []channel.Address) {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(text, "[") && strings.HasSuffix(text, "]") { // as in the file
		text = strings.Trim(text[1:len(text)-1], "\"' ")
	}
	for line := range strings.Lines(nextAddress.ReplaceAllString(text, "\n$1")) {
		addresses = append(addresses, channel.Address(strings.TrimSpace(line)))
	}
	return addresses
}

// alerts checks the URLs that stand in the configuration. A file that is missing or wrong only gets a warning, since
// a store that does not start tells nobody.
func (c *check) alerts() {
	for i, to := range c.Alerts.To {
		if slices.Index(c.Alerts.To, to) < i {
			c.complain(alertsToKey, "channel %d repeats an earlier one; remove it", i+1)
		}
		if to.IsFile() {
			continue
		}
		if err := to.Check(); err != nil {
			c.complain(alertsToKey, "channel %d: %v", i+1, err)
		}
	}
	if beat := c.Alerts.Heartbeat; beat != "" && !beat.IsFile() {
		if err := beat.CheckHeartbeat(); err != nil {
			c.complain(heartbeatKey, "%v", err)
		}
	}
}
