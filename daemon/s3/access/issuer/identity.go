package issuer

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	// MaxTokenSize is the length of the longest token, as at Amazon.
	MaxTokenSize = 20_000
	// maxSubjectSize is twice what OpenID Connect allows, since GitHub's subjects may be longer.
	maxSubjectSize = 512
	// maxEarly is how far an issuer's clock may be ahead. The library allows as much.
	maxEarly = 5 * time.Minute
)

// Identity is what a token says about its holder.
type Identity struct {
	Issuer, Subject string
	// Claims has all claims as text. A list has several values, and the members of an object
	// have a dot in their names, as in realm_access.roles.
	Claims map[string][]string

	lists           map[string]bool // the claims that are a list or within one, however short
	unverifiedEmail []string        // is not in Claims
}

// Has reports whether value is the claim's, or one of its list.
func (id *Identity) Has(claim, value string) bool { return slices.Contains(id.Claims[claim], value) }

// Single returns the value of a claim, or "" unless it has one that is not in a list.
func (id *Identity) Single(claim string) string {
	if values := id.Claims[claim]; len(values) == 1 && !id.lists[claim] {
		return values[0]
	}
	return ""
}

// Person returns the name by which people know the holder.
func (id *Identity) Person() string {
	return fmt.Sprintf("%.200s", slices.Concat(id.Claims["email"], id.Claims["preferred_username"], []string{id.Subject})[0])
}

// Describe says what the token has in a claim, as the end of a sentence that begins with "the token".
func (id *Identity) Describe(claim string) string {
	all := slices.Sorted(maps.Keys(id.Claims))
	var members []string
	for _, name := range all {
		if strings.HasPrefix(name, claim+".") {
			members = append(members, fmt.Sprintf("%q with %q", name, id.Claims[name]))
		}
	}
	values, exists := id.Claims[claim]
	switch {
	case claim == "email" && id.unverifiedEmail != nil:
		return fmt.Sprintf("has %q, which does not count, because email_verified says that the address is unverified", id.unverifiedEmail)
	case len(values) > 0:
		return fmt.Sprintf("has %q", values)
	case len(members) > 0:
		return "has an object there, of which a rule must name a member: " + strings.Join(members, ", ")
	case exists:
		return "has that claim, but empty"
	}
	return fmt.Sprintf("lacks that claim; it has the claims %q", all)
}

// jwt matches the header and the claims of a token, which are JSON objects in base64.
var jwt = regexp.MustCompile(`e[wy][\w-]{14,}\.e[wy][\w-]{14,}\.`)

// ContainsToken reports whether text seems to have a token, so that no message may quote it.
func ContainsToken(text string) bool { return jwt.MatchString(text) }

// readClaims returns what a token claims. Nothing of it is proven yet.
func readClaims(token string) (*Identity, error) {
	if len(token) > MaxTokenSize {
		return nil, invalid("it has more than %d characters", MaxTokenSize)
	}
	var accepted []jose.SignatureAlgorithm
	for _, name := range algorithms {
		accepted = append(accepted, jose.SignatureAlgorithm(name))
	}
	signed, err := jose.ParseSignedCompact(token, accepted)
	if err != nil { // its text may quote the token
		return nil, invalid("it is no JWT that is signed with one of %s", strings.Join(algorithms, ", "))
	}
	var claims map[string]any
	decoder := json.NewDecoder(bytes.NewReader(signed.UnsafePayloadWithoutVerification()))
	decoder.UseNumber()
	if decoder.Decode(&claims) != nil {
		return nil, invalid("its claims are no JSON object")
	}
	id := &Identity{Claims: map[string][]string{}, lists: map[string]bool{}}
	id.Issuer, _ = claims["iss"].(string)
	id.Subject, _ = claims["sub"].(string)
	if id.Subject == "" || len(id.Subject) > maxSubjectSize || claims["exp"] == nil {
		return nil, invalid("it needs the claim exp, and a claim sub of at most %d bytes", maxSubjectSize)
	}
	id.addMembers("", claims, false)
	if verified, isStated := claims["email_verified"]; isStated && !isTrue(verified) { // its holder may have typed somebody else's address
		id.unverifiedEmail = id.Claims["email"]
		delete(id.Claims, "email")
	}
	return id, nil
}

// isTrue knows the ways in which providers write true. Anything else is false.
func isTrue(value any) bool {
	text := fmt.Sprint(value)
	return strings.EqualFold(text, "true") || text == "1"
}

// maxClaimName bounds the names that nested objects make, which would else take memory without proportion to the token.
const maxClaimName = 256

func (id *Identity) addMembers(prefix string, object map[string]any, inList bool) {
	for name, value := range object {
		if len(prefix)+len(name) <= maxClaimName {
			id.add(prefix+name, value, inList)
		}
	}
}

func (id *Identity) add(name string, value any, inList bool) {
	switch value := value.(type) {
	case nil:
		id.addValues(name)
	case map[string]any:
		if len(value) == 0 {
			id.addValues(name)
		}
		id.addMembers(name+".", value, inList)
	case []any:
		id.addValues(name)
		for _, item := range value {
			id.add(name, item, true)
		}
	default:
		id.addValues(name, fmt.Sprint(value))
		id.lists[name] = inList
	}
}

// addValues makes the claim known, even without values.
func (id *Identity) addValues(name string, values ...string) {
	id.Claims[name] = append(id.Claims[name], values...)
}

// checkBegun refuses a token that is for later, or that says it is from the future.
func (id *Identity) checkBegun(now time.Time) error {
	for _, text := range slices.Concat(id.Claims["nbf"], id.Claims["iat"]) {
		seconds, _ := strconv.ParseFloat(text, 64)
		if seconds > float64(now.Add(maxEarly).Unix()) {
			return invalid("it begins at %s, and the server's time is %s", formatTime(time.Unix(int64(seconds), 0)), formatTime(now))
		}
	}
	return nil
}
