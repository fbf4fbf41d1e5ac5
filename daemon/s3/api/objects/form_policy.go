package objects

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/data/checksum"
)

// formPolicy is what the signer of a form allows.
type formPolicy struct {
	expiration time.Time
	conditions []fieldCondition
	sizes      sizeRange
}

// fieldCondition limits the value of one field. A field that the form lacks counts as empty.
type fieldCondition struct {
	operator string // eq or starts-with
	field    string // as a key of http.Header
	value    string
}

func invalidPolicy(format string, args ...any) error {
	return s3error.New(s3error.InvalidPolicyDocument, "The policy is invalid: "+format+".", args...)
}

// parseFormPolicy reads a form's policy from its base64. It decodes the JSON into a map, because the two keys
// of the document must have their exact case, and encoding/json would match a struct's fields in any case.
func parseFormPolicy(encoded string) (*formPolicy, error) {
	text, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, invalidPolicy("it is not in base64")
	}
	text = unescapeDollars(text)
	var document map[string]any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if !json.Valid(text) || decoder.Decode(&document) != nil { // Decode alone would accept text after the object
		return nil, invalidPolicy("it is not a JSON object")
	}
	expiration, _ := document["expiration"].(string)
	conditions, ok := document["conditions"].([]any)
	if !ok || expiration == "" || len(document) != 2 {
		return nil, invalidPolicy(`it must have a time named "expiration", a list named "conditions", and nothing else`)
	}
	p := &formPolicy{sizes: anySize()}
	if p.expiration, err = time.Parse(time.RFC3339, expiration); err != nil {
		return nil, invalidPolicy("its expiration must have the form 2030-12-31T23:59:59Z")
	}
	for i, c := range conditions {
		if !p.addCondition(c) {
			return nil, invalidPolicy(`condition %d is none of {"FIELD": "VALUE"}, ["eq", "$FIELD", "VALUE"], ["starts-with", "$FIELD", "PREFIX"] and ["content-length-range", MIN, MAX]`, i+1)
		}
	}
	return p, nil
}

// unescapeDollars removes the escape \$, which S3 has and JSON lacks.
func unescapeDollars(text []byte) []byte {
	return []byte(strings.NewReplacer(`\\`, `\\`, `\$`, `$`).Replace(string(text)))
}

// addCondition adds one element of the list of conditions to p, and reports whether it was
// well-formed. The short form {"FIELD": "VALUE"} means ["eq", "$FIELD", "VALUE"].
func (p *formPolicy) addCondition(c any) bool {
	if object, ok := c.(map[string]any); ok && len(object) == 1 {
		for field, value := range object {
			c = []any{"eq", "$" + field, value}
		}
	}
	words, ok := threeWords(c)
	if !ok {
		return false
	}
	switch operator := strings.ToLower(words[0]); operator {
	case "eq", "starts-with":
		field, ok := strings.CutPrefix(words[1], "$")
		p.conditions = append(p.conditions, fieldCondition{operator, http.CanonicalHeaderKey(field), words[2]})
		return ok
	case "content-length-range":
		low, lowErr := strconv.ParseUint(words[1], 10, 63)
		high, highErr := strconv.ParseUint(words[2], 10, 63)
		p.sizes = sizeRange{max(p.sizes.min, int64(low)), min(p.sizes.max, int64(high))}
		return lowErr == nil && highErr == nil
	}
	return false
}

// threeWords returns the texts of a list of three strings or numbers.
func threeWords(value any) (words [3]string, ok bool) {
	list, _ := value.([]any)
	if len(list) != len(words) {
		return words, false
	}
	for i, item := range list {
		switch item := item.(type) {
		case string:
			words[i] = item
		case json.Number:
			words[i] = item.String()
		default:
			return words, false
		}
	}
	return words, true
}

// check refuses a form if the policy has expired, if one of its conditions fails, or if it has no
// condition for one of the form's fields.
func (p *formPolicy) check(fields http.Header, now time.Time) error {
	if !now.Before(p.expiration) {
		return deniedByForm("it expired at %s, and the server's time is %s", p.expiration.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	covered := map[string]bool{}
	for _, c := range p.conditions {
		switch value := fields.Get(c.field); {
		case c.allows(value):
		case c.field == signature.TokenHeader: // no error quotes a token
			return deniedByForm("its condition for the session token does not hold")
		default:
			return deniedByForm("the condition [%q, %.64q, %.200q] does not hold for %.200q", c.operator, "$"+strings.ToLower(c.field), c.value, value)
		}
		covered[c.field] = true
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !covered[name] && needsCondition(name) {
			return deniedByForm("it has no condition for the field %.64q", strings.ToLower(name))
		}
	}
	return nil
}

func deniedByForm(format string, args ...any) error {
	return s3error.New(s3error.AccessDenied, "The policy does not allow this form: "+format+".", args...)
}

func (c fieldCondition) allows(value string) bool {
	if c.operator == "eq" {
		return value == c.value
	}
	if c.field != "Content-Type" {
		return strings.HasPrefix(value, c.value)
	}
	// A browser takes the last of several types, so "image/png,text/html" is no image.
	for item := range strings.SplitSeq(value, ",") {
		if !strings.HasPrefix(strings.TrimSpace(item), c.value) {
			return false
		}
	}
	return true
}

// needsCondition reports whether a policy must have a condition for a field. The fields of the
// signature need none, and neither do checksums, which can only get a file refused.
func needsCondition(field string) bool {
	field = strings.ToLower(field)
	switch field {
	case "policy", "signature", "awsaccesskeyid", "x-amz-signature":
		return false
	}
	return !strings.HasPrefix(field, checksum.HeaderPrefix)
}
