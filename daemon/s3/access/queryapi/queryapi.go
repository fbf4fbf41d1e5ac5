// Package queryapi speaks the protocol that STS shares with IAM. Amazon calls it "query": a call is a form
// with an Action, and its answer is XML.
package queryapi

import (
	"cmp"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"weedd/daemon/s3/access/signature"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// API is one of Amazon's services.
type API struct {
	Service string // as in the scope of a signature
	Version string
}

// The APIs. They share one address, so only the parameter Version tells them apart.
var (
	STS = API{"sts", "2011-06-15"}
	IAM = API{"iam", "2010-05-08"}
)

// Account stands in ARNs where Amazon has that of a customer. Clients want twelve digits.
const Account = "000000000000"

// UserARN returns the name of a key as a user.
func UserARN(key *metadata.Key) string {
	return "arn:aws:iam::" + Account + ":user" + cmp.Or(key.Path, "/") + key.Name
}

// maxCallSize has room for the longest policy, even if each of its bytes is escaped.
const maxCallSize = 64 << 10

// IsCall reports whether a request that names no bucket is for STS or IAM.
func IsCall(r *http.Request) bool {
	isForm := strings.HasPrefix(r.Header.Get("Content-Type"), "application/x-www-form-urlencoded")
	switch r.Method {
	case http.MethodPost:
		return isForm || r.URL.Query().Has("Action")
	case http.MethodGet: // as GDAL sends it
		return r.URL.Query().Has("Action")
	}
	return false
}

// Call is one request.
type Call struct {
	API    API
	Action string // as the client has sent it
	Values url.Values
	body   []byte
}

// Read reads the parameters of r, from its body and its query. No error quotes a value, which may be a token.
func Read(r *http.Request) (*Call, error) {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxCallSize+1))
	if err != nil {
		return nil, s3error.New(s3error.IncompleteBody, "The body of the request has broken off.")
	}
	values, err := url.ParseQuery(r.URL.RawQuery + "&" + string(body))
	if err != nil || len(body) > maxCallSize {
		return nil, s3error.New(s3error.ValidationError, "The request must be a form of at most %d bytes.", maxCallSize)
	}
	c := &Call{API: STS, Action: values.Get("Action"), Values: values, body: body}
	if values.Get("Version") == IAM.Version {
		c.API = IAM
	}
	return c, nil
}

var placeInList = regexp.MustCompile(`\.member\.\d+`)

// Check refuses a parameter that is repeated, or is not among known. There, N stands for any place in a list, as in
// "Tags.member.N.Key".
func (c *Call) Check(known []string) error {
	for _, name := range slices.Sorted(maps.Keys(c.Values)) {
		switch values := c.Values[name]; {
		case len(values) > 1:
			return s3error.New(s3error.ValidationError, "The parameter %.32q is repeated.", name)
		case name == "Version" && values[0] != c.API.Version:
			return s3error.New(s3error.ValidationError, "The Version must be %s.", c.API.Version)
		case name == "Action", name == "Version", slices.Contains(known, placeInList.ReplaceAllString(name, ".member.N")):
		case values[0] != "": // the SDKs send an empty list as its name alone
			return s3error.New(s3error.ValidationError, "weedd does not support the parameter %.32q in %s.", name, c.Action)
		}
	}
	return nil
}

// Authenticate sets the caller of r from the signature of c.
func (c *Call) Authenticate(r *s3request.Request) error {
	claim, err := signature.ParseService(r.HTTP, c.API.Service, c.body, r.Now())
	if err != nil {
		return err
	}
	return r.Authenticate(claim)
}

func (a API) namespace() string {
	return `xmlns="https://` + a.Service + ".amazonaws.com/doc/" + a.Version + `/"`
}

// Result begins the document that answers c, whose action must be a known one.
func (c *Call) Result() *s3request.Document {
	return new(s3request.Document).OpenWith(c.Action+"Response", c.API.namespace()).Open(c.Action + "Result")
}

// Send ends the document of a result, and sends it.
func Send(w http.ResponseWriter, r *s3request.Request, result *s3request.Document) error {
	w.Header().Set("Cache-Control", "no-store")
	return result.Close().Open("ResponseMetadata").Text("RequestId", r.ID).Send(w, http.StatusOK)
}

// ErrorDocument returns the document of an error, which differs from that of S3.
func (a API) ErrorDocument(e *s3error.Error, requestID string) *s3request.Document {
	culprit := "Sender"
	if e.Code.Status() >= http.StatusInternalServerError {
		culprit = "Receiver"
	}
	d := new(s3request.Document).OpenWith("ErrorResponse", a.namespace())
	d.Open("Error").Text("Type", culprit).Text("Code", string(e.Code)).Text("Message", e.Message).Close()
	return d.Text("RequestId", requestID)
}
