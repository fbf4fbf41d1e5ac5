package metadata

import "weedd/daemon/s3/api/s3rules"

// maxCachedRules bounds a ruleCache, in bytes of its rows.
const maxCachedRules = 16 * s3rules.MaxLifecycleSize

// ruleCache keeps the lifecycle rules that one entry has decoded. A large row takes milliseconds, and
// each write and each expiry of the entry may need it. The zero value is empty.
type ruleCache struct {
	byRow map[string][]s3rules.LifecycleRule
	size  int
}

// rulesOf returns the rules in a row of ruleTable, and decodes them only once. A cache that is full starts anew.
func (c *ruleCache) rulesOf(r *reader, key, value []byte) []s3rules.LifecycleRule {
	rules, found := c.byRow[string(key)]
	if found {
		return rules
	}
	if c.byRow == nil || c.size > maxCachedRules {
		*c = ruleCache{byRow: map[string][]s3rules.LifecycleRule{}}
	}
	rules = decode[s3rules.Group](r, key, value).Rules
	c.byRow[string(key)] = rules
	c.size += len(value)
	return rules
}
