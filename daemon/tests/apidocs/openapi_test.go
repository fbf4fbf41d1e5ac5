package apidocs

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"weedd/cluster"
	"weedd/daemon/s3/admin/s3admin"
	"weedd/daemon/s3/api/objects"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/secondsite"
	"weedd/daemon/s3/upkeep/collector"
	"weedd/daemon/s3/upkeep/lifecycle"
	"weedd/daemon/tests/daemontest"
	"weedd/volume/bulk"
	"weedd/volume/chunked"
	"weedd/volume/server/scrub"
	"weedd/volume/web"
)

// The schemas of openapi.json have all fields of the responses, and no others. The responses come
// from a node. Go types supply the fields that a healthy node leaves out. The tests of
// cluster/masterhttp compare the file with the routers.
func TestOpenAPIDescribesTheResponses(t *testing.T) {
	d := readDocument(t)
	for name, goType := range map[string]reflect.Type{
		"View":               reflect.TypeFor[cluster.View](),
		"Operation":          reflect.TypeFor[cluster.Operation](),
		"Outcome":            reflect.TypeFor[cluster.Outcome](),
		"Event":              reflect.TypeFor[cluster.Event](),
		"AlertTests":         reflect.TypeFor[cluster.AlertTests](),
		"Traffic":            reflect.TypeFor[cluster.Traffic](),
		"FilePage":           reflect.TypeFor[bulk.Page](),
		"Manifest":           reflect.TypeFor[chunked.Manifest](),
		"Scrub":              reflect.TypeFor[scrub.Report](),
		"Ready":              reflect.TypeFor[web.ReadyResponse](),
		"VolumeRecord":       reflect.TypeFor[web.VolumeRecord](),
		"DiskStatus":         reflect.TypeFor[web.DiskRecord](),
		"S3Keys":             reflect.TypeFor[s3admin.KeyList](),
		"S3KeyChange":        reflect.TypeFor[s3admin.KeyChange](),
		"S3AccessKeyChange":  reflect.TypeFor[s3admin.AccessKeyChange](),
		"S3KeyPolicyChange":  reflect.TypeFor[s3admin.KeyPolicyChange](),
		"S3PolicyChange":     reflect.TypeFor[s3admin.PolicyChange](),
		"S3ChangedPolicy":    reflect.TypeFor[s3admin.ChangedPolicy](),
		"S3GroupChange":      reflect.TypeFor[s3admin.GroupChange](),
		"S3ChangedGroup":     reflect.TypeFor[s3admin.ChangedGroup](),
		"S3ChangedKey":       reflect.TypeFor[s3admin.ChangedKey](),
		"S3Buckets":          reflect.TypeFor[s3admin.BucketList](),
		"S3BucketChange":     reflect.TypeFor[s3admin.BucketChange](),
		"S3ChangedBucket":    reflect.TypeFor[s3admin.ChangedBucket](),
		"S3TargetChange":     reflect.TypeFor[s3admin.TargetChange](),
		"S3ChangedTarget":    reflect.TypeFor[s3admin.ChangedTarget](),
		"S3Watch":            reflect.TypeFor[s3admin.Watch](),
		"S3Compare":          reflect.TypeFor[s3admin.CompareRequest](),
		"S3CompareStep":      reflect.TypeFor[s3admin.CompareStep](),
		"S3Watched":          reflect.TypeFor[s3admin.Watched](),
		"S3ReplicaChange":    reflect.TypeFor[s3admin.ReplicaChange](),
		"S3ConflictSearch":   reflect.TypeFor[s3admin.ConflictSearch](),
		"S3ConflictPage":     reflect.TypeFor[secondsite.ConflictPage](),
		"S3Question":         reflect.TypeFor[s3admin.Question](),
		"S3DryRun":           reflect.TypeFor[s3admin.DryRun](),
		"S3DryRunStep":       reflect.TypeFor[s3admin.DryRunStep](),
		"S3DueItem":          reflect.TypeFor[lifecycle.PreviewItem](),
		"S3Rewind":           reflect.TypeFor[objects.Rewind](),
		"S3RewindStep":       reflect.TypeFor[objects.RewindStep](),
		"S3TrashList":        reflect.TypeFor[s3admin.TrashList](),
		"S3TrashWalk":        reflect.TypeFor[s3admin.TrashWalk](),
		"S3TrashStep":        reflect.TypeFor[s3admin.TrashStep](),
		"S3Encryption":       reflect.TypeFor[s3admin.Encryption](),
		"S3Explanation":      reflect.TypeFor[s3admin.Explanation](),
		"S3TokenQuestion":    reflect.TypeFor[s3admin.TokenQuestion](),
		"S3TokenExplanation": reflect.TypeFor[s3admin.TokenExplanation](),
		"S3Step":             reflect.TypeFor[collector.Step](),
	} {
		if err := d.validateType(t, d.Components.Schemas[name], goType); err != nil {
			t.Errorf("the schema %s differs from %s: %v", name, goType, err)
		}
	}
	daemontest.Run(t, func(t *testing.T) {
		c := daemontest.Start(t, 1, daemontest.WithS3)
		c.HTTP.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		master := caller{t, d, c.HTTP, c.Nodes[0].Self.MasterHTTP}
		volumeServer := caller{t, d, c.HTTP, c.Nodes[0].Self.VolumeHTTP}
		callFileRoutes(master, volumeServer)
		callS3Routes(master)
		callForWarnings(master, c.Nodes[0].Metadata())
		callOperatorRoutes(master, volumeServer)
	})
	for _, name := range unseenProperties("", d.Components.Schemas) {
		t.Errorf("openapi.json describes %s, which neither a response nor a Go type has", name)
	}
}

// callForWarnings shows a policy that an earlier release may have stored, and that no route accepts.
func callForWarnings(master caller, store metadata.Store) {
	idle := metadata.KeyPolicy{Name: "idle", Text: `{"Statement":{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::photos"}}`}
	master.call(200, "POST /cluster/s3/keys", `{"action":"add","name":"old","access_key":"OLD","secret":"long-enough"}`)
	if _, err := store.Do(master.t.Context(), metadata.Command{Caller: metadata.Caller{Admin: true}, PutKeyPolicy: &metadata.PutKeyPolicy{Key: "old", Policy: idle}}); err != nil {
		master.t.Fatal(err)
	}
	master.call(200, "POST /cluster/s3/key-policies", `{"action":"show","key":"old"}`)
}

func callFileRoutes(master, volumeServer caller) {
	const wantDigest, helloMD5 = "Want-Content-Digest: sha-256=1", "Content-MD5: XUFAKrxLKna5cZ2REBfFkg=="
	submitted := master.call(201, "POST /submit?collection=photos&ttl=1d&maxMB=1", "hello", wantDigest, "Idempotency-Key: a").fid()
	master.call(422, "POST /submit", "another file", "Idempotency-Key: a")
	master.call(303, "POST /submit?show=page", "hello")
	master.call(400, "POST /submit", "no hello", helloMD5)
	master.call(406, "POST /submit?replication=999", "hello")

	fid := master.call(200, "GET /dir/assign?count=2&collection=photos", "").fid()
	master.call(406, "GET /dir/assign?ttl=never", "")
	master.call(200, "GET /dir/lookup?fileId="+fid+"&read=true", "")
	master.call(404, "GET /dir/lookup?volumeId=9999", "")

	split := strings.Replace(fid, ",", "/", 1)
	tag := volumeServer.call(201, "PUT /"+split+"/a.txt", "hello", wantDigest, helloMD5).header.Get("ETag")
	volumeServer.call(204, "POST /"+split+"/a.txt", "hello")
	volumeServer.call(409, "POST /"+fid+"?create=true", "another file")
	volumeServer.call(400, "POST /"+fid+"?ttl=never", "hello")

	master.call(307, "GET /"+fid, "")
	volumeServer.call(200, "GET /"+fid+"?stat=true&dl=true", "", wantDigest)
	volumeServer.call(206, "GET /"+split, "", "Range: bytes=1-2")
	volumeServer.call(304, "GET /"+fid, "", "If-None-Match: "+tag)
	volumeServer.call(412, "GET /"+fid, "", `If-Match: "other"`)
	volumeServer.call(416, "GET /"+fid, "", "Range: bytes=9-")

	wrongCookie := fid[:len(fid)-8] + "00000000"
	volumeServer.call(202, "POST /delete?fid="+submitted+"&fid="+wrongCookie, "")
	volumeServer.call(202, "DELETE /"+fid, "")
	volumeServer.call(404, "DELETE /"+fid, "")
	volumeServer.call(404, "GET /"+fid, "")
}

func callS3Routes(master caller) {
	const key = `{"action":"add","name":"app","access_key":"APP","secret":"%s-long-enough"}`
	master.call(200, "POST /cluster/s3/keys", fmt.Sprintf(key, "one"))
	master.call(409, "POST /cluster/s3/keys", fmt.Sprintf(key, "another"))
	master.call(404, "POST /cluster/s3/keys", `{"action":"remove","name":"nobody"}`)
	master.call(200, "POST /cluster/s3/buckets", `{"action":"add","name":"photos","owner":"app"}`)
	master.call(409, "POST /cluster/s3/buckets", `{"action":"add","name":"photos","acl":"public-read"}`)
	master.call(400, "POST /cluster/s3/buckets", `{}`)
	master.call(200, "POST /cluster/s3/access-keys", `{"action":"add","key":"app","access_key":"APP2","secret":"long-enough"}`)
	master.call(409, "POST /cluster/s3/access-keys", `{"action":"add","key":"app","access_key":"APP2","secret":"another"}`)
	master.call(404, "POST /cluster/s3/access-keys", `{"action":"set","key":"app","access_key":"APP3","active":false}`)
	master.call(200, "POST /cluster/s3/key-policies", `{"action":"set","key":"app","name":"all","document":"{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"s3:*\",\"Resource\":\"*\"}}"}`)
	master.call(400, "POST /cluster/s3/key-policies", `{"action":"set","key":"app","name":"all","document":"{"}`)
	master.call(404, "POST /cluster/s3/key-policies", `{"action":"show","key":"nobody"}`)
	master.call(200, "POST /cluster/s3/policies", `{"action":"set","name":"p","document":"{\"Statement\":{\"Effect\":\"Allow\",\"Action\":\"kms:*\"}}"}`)
	master.call(400, "POST /cluster/s3/policies", `{"action":"remove","name":"readonly"}`)
	master.call(404, "POST /cluster/s3/policies", `{"action":"show","name":"missing"}`)
	master.call(200, "POST /cluster/s3/groups", `{"action":"add","name":"staff","attach":["p"],"add_members":["app"]}`)
	master.call(409, "POST /cluster/s3/groups", `{"action":"remove","name":"staff"}`)
	master.call(409, "POST /cluster/s3/policies", `{"action":"remove","name":"p"}`)
	master.call(200, "POST /cluster/s3/access-keys", `{"action":"add","key":"app","access_key":"APP4","secret":"long-enough","expires":"2100-01-01T00:00:00Z"}`)
	master.call(200, "GET /cluster/s3/policies", "")
	master.call(200, "GET /cluster/s3/groups", "")
	master.call(200, "GET /cluster/s3/keys", "")
	master.call(200, "POST /cluster/s3/list", "")
	master.call(200, "POST /cluster/s3/targets", `{"action":"add","name":"hook","kind":"webhook","url":"http://receiver.test"}`)
	master.call(409, "POST /cluster/s3/targets", `{"action":"add","name":"hook","kind":"webhook","url":"http://other.test"}`)
	master.call(404, "POST /cluster/s3/targets", `{"action":"pause","name":"missing"}`)
	master.call(400, "POST /cluster/s3/targets", `{}`)
	master.call(200, "GET /cluster/s3/targets", "")
	master.call(200, "POST /cluster/s3/targets/watch", `{"action":"add","id":"mine","bucket":"photos"}`)
	master.call(400, "POST /cluster/s3/targets/compare", `{"name":"hook"}`)
	master.call(404, "POST /cluster/s3/targets/compare", `{"name":"missing"}`)
	master.call(404, "POST /cluster/s3/targets/watch", `{"id":"other"}`)
	master.call(200, "GET /cluster/s3/buckets", "")
	master.call(200, "POST /cluster/s3/explain", `{"action":"GetObject","bucket":"photos","object":"a","key":"app"}`)
	master.call(404, "POST /cluster/s3/explain", `{"action":"ListBucket","bucket":"missing"}`)
	master.call(200, "POST /cluster/s3/keys", `{"action":"set","name":"app","trust":[{"issuer":"https://id.example.org","audience":"weedd","claims":{"sub":"ci"}}]}`)
	master.call(200, "POST /cluster/s3/explain-token", `{"token":"JWT"}`)
	master.call(200, "GET /cluster/s3/sign-ins", "")
	master.call(200, "POST /cluster/s3/check", `{"phase":"names"}`)
	master.call(200, "POST /cluster/s3/lifecycle", `{"bucket":"photos"}`)
	master.call(200, "POST /cluster/s3/rewind", `{"bucket":"photos","at":"1999-01-01T00:00:00Z"}`)
	master.call(200, "GET /cluster/s3/trash", "")
	master.call(200, "POST /cluster/s3/trash", `{"bucket":"photos"}`)
	master.call(400, "POST /cluster/s3/replica", `{"action":"promote","bucket":"photos"}`)
	master.call(404, "POST /cluster/s3/replica", `{"action":"accept","bucket":"photos","key":"nobody"}`)
	master.call(200, "POST /cluster/s3/replica", `{"action":"accept","bucket":"photos","key":"app","lock":true}`)
	master.call(200, "POST /cluster/s3/replica", `{"action":"promote","bucket":"photos"}`)
	master.call(400, "POST /cluster/s3/replica/conflicts", `{"target":"hook"}`)
	master.call(404, "POST /cluster/s3/replica/conflicts", `{"target":"missing"}`)
	master.call(200, "GET /cluster/s3/encryption", "")
	master.call(400, "POST /cluster/s3/encryption", `{}`)
	master.call(200, "POST /cluster/s3/reset-time", `{}`)
}

func callOperatorRoutes(master, volumeServer caller) {
	for _, target := range []string{
		"/vol/grow?count=1&collection=old", "/vol/vacuum?garbageThreshold=0.9", "/vol/status", "/dir/status",
		"/collection/info?collection=old", "/collection/info?collection=old&detail=true",
		"/cluster/status", "/cluster/healthz", "/cluster/view", "/cluster/known", "/cluster/events?since=2h&limit=5",
		"/cluster/traffic?last=10m", "/cluster/gossip", "/cluster/self", "/raft/stats", "/?q=old&all=1",
		"/cluster/view?limit=1&collection=old", "/vol/status?limit=1", "/?page=2&problems=1",
	} {
		master.call(200, "GET "+target, "")
	}
	master.call(200, "POST /cluster/operation", `{"explain":1}`, "Content-Type: application/json")
	master.call(200, "POST /cluster/operation", `{"inventory":{}}`, "Content-Type: application/json")
	master.call(400, "POST /cluster/operation", `{}`, "Content-Type: application/json")
	master.call(204, "DELETE /col/delete?collection=old", "")
	master.call(400, "DELETE /col/delete?collection=old", "")
	fid := master.call(201, "POST /submit?collection=listed", "hello").fid()
	master.call(200, "GET /cluster/files?collection=listed&limit=5&name=*&since=2000-01-01T00:00:00Z&min_size=1&chunks=false&cursor=", "")
	master.call(400, "GET /cluster/files?cursor=x", "")
	master.call(404, "GET /cluster/thumbnail?fid="+fid, "")
	master.call(200, "DELETE /cluster/collection?collection=listed", "")
	master.call(404, "DELETE /cluster/collection?collection=listed", "")
	master.call(404, "GET /cluster/files?collection=listed", "")

	volumeServer.call(200, "GET /status", "")
	volumeServer.call(202, "POST /admin/scrub?volume=1", "")
	volumeServer.call(404, "POST /admin/scrub?volume=9999", "")
	volumeServer.call(200, "GET /admin/scrub", "")
	for _, role := range []caller{master, volumeServer} {
		for _, target := range []string{"/healthz", "/readyz", "/metrics", "/ui/index.html", "/favicon.ico"} {
			role.call(200, "GET "+target, "")
		}
		role.call(204, "GET /healthz", "", "X-Weedd-Awaited: a")
	}
}

// caller sends requests to one server, and compares them and their responses with the document.
type caller struct {
	t       *testing.T
	doc     *document
	client  *http.Client
	address string
}

// received is a response. Its value is the decoded body, if that is JSON.
type received struct {
	header http.Header
	value  any
}

func (r received) fid() string { return r.value.(map[string]any)["fid"].(string) }

// call sends a request, given as method and target, which must get the status.
func (c caller) call(status int, line, body string, headers ...string) received {
	c.t.Helper()
	method, target, _ := strings.Cut(line, " ")
	request, err := http.NewRequest(method, "http://"+c.address+target, strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	op := c.operation(method, request.URL.Path)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
		if name != "Content-Type" && !c.doc.hasParameter(op, name) {
			c.t.Errorf("%s: the header %s is not described", line, name)
		}
	}
	for name := range request.URL.Query() {
		if !c.doc.hasParameter(op, name) {
			c.t.Errorf("%s: the parameter %s is not described", line, name)
		}
	}
	resp, err := c.client.Do(request)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		c.t.Fatalf("%s: got %s, want %d: %s %v", line, resp.Status, status, text, err)
	}
	got := received{header: resp.Header}
	mediaType, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")) // "" without a body
	if mediaType == "application/json" {
		got.value = decode[any](c.t, text)
	}
	if err := c.doc.validateResponse(op, status, mediaType, got.value); err != nil {
		c.t.Errorf("%s: %d: %v", line, status, err)
	}
	return got
}

// operation returns the description of a request, with the parameters of its path.
func (c caller) operation(method, path string) operation {
	item, ok := c.doc.Paths[path]
	if !ok {
		item = c.doc.Paths[[]string{"/{fid}", "/{volume}/{key}", "/{volume}/{key}/{name}"}[strings.Count(path, "/")-1]]
	}
	op := decode[operation](c.t, item[strings.ToLower(method)])
	if common := item["parameters"]; common != nil {
		op.Parameters = append(op.Parameters, decode[[]parameter](c.t, common)...)
	}
	return op
}

func (d *document) hasParameter(op operation, name string) bool {
	return slices.ContainsFunc(op.Parameters, func(p parameter) bool {
		return p.Name == name || d.Components.Parameters[path.Base(p.Ref)].Name == name
	})
}

// validateResponse checks that an operation describes a response. value is nil unless the body is JSON.
func (d *document) validateResponse(op operation, status int, mediaType string, value any) error {
	described, ok := op.Responses[strconv.Itoa(status)]
	if !ok {
		return errors.New("the status is not described")
	}
	if described.Ref != "" {
		described = d.Components.Responses[path.Base(described.Ref)]
	}
	if value != nil {
		return d.validate(described.Content[mediaType].Schema, value)
	}
	if mediaType == "" || status/100 == 3 { // the body of a redirect is only a link for people
		return nil
	}
	for pattern := range described.Content {
		if matches, _ := path.Match(pattern, mediaType); matches {
			return nil
		}
	}
	return fmt.Errorf("the type %s is not described", mediaType)
}

// validateType checks values of a Go type against a schema, from the zero value to one that has
// all fields. The values in between have the zero value of each nested type.
func (d *document) validateType(t *testing.T, s *schema, goType reflect.Type) error {
	for depth := range 12 {
		value := reflect.New(goType)
		fill(value.Elem(), depth)
		text, err := json.Marshal(value.Interface())
		if err == nil {
			err = d.validate(s, decode[any](t, text))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fill sets everything in v to something other than zero, down to a depth.
func fill(v reflect.Value, depth int) {
	if depth == 0 || !v.CanSet() {
		return
	}
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0)))
	case kind == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), depth-1)
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), depth-1)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), depth-1)
	case kind == reflect.Array:
		fill(v.Index(0), depth)
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		element := reflect.New(v.Type().Elem()).Elem()
		if element.Kind() == reflect.Slice {
			fill(element, depth)
		}
		v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
	case kind == reflect.String:
		v.SetString("x")
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanFloat():
		v.SetFloat(0.5)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}
