package issuer

import (
	"bytes"
	"encoding/json"
	"fmt"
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
}

// Has reports whether value is the claim's, or one of its list.
func (id *Identity) Has(claim, value string) bool { return slices.Contains(id.Claims[claim], value) }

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
	id := &Identity{Claims: map[string][]string{}}
	id.Issuer, _ = claims["iss"].(string)
	id.Subject, _ = claims["sub"].(string)
	if id.Subject == "" || len(id.Subject) > maxSubjectSize || claims["exp"] == nil {
		return nil, invalid("it needs the claim exp, and a claim sub of at most %d bytes", maxSubjectSize)
	}
	id.addMembers("", claims)
	if id.Has("email_verified", "false") { // its holder may have typed somebody else's address
		delete(id.Claims, "email")
	}
	return id, nil
}

// maxClaimName bounds the names that nested objects make, which would else take memory without proportion to the token.
const maxClaimName = 256

func (id *Identity) addMembers(prefix string, object map[string]any) {
	for name, value := range object {
		if len(prefix)+len(name) <= maxClaimName {
			id.add(prefix+name, value)
		}
	}
}

func (id *Identity) add(name string, value any) {
	switch value := value.(type) {
	case nil:
	case map[string]any:
		id.addMembers(name+".", value)
	case []any:
		for _, item := range value {
			id.add(name, item)
		}
	default:
		id.Claims[name] = append(id.Claims[name], fmt.Sprint(value))
	}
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
