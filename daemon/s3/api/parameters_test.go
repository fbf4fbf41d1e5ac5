package api

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"weedd/daemon/s3/data/checksum"
	"weedd/volume/web"
)

func TestEachParameterOfTheModelIsTreatedAsThePageSays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // all labs have the same time
		page, inputs, used := readParameterPage(t), readInputs(t), map[rowKey]bool{}
		untouched := newModelLab(t).readAll()
		for i, op := range allOperations() {
			if op.handle == nil || op.name == "PostObject" || strings.Contains(op.request, "?weedd-") { // the model has no forms, and none of our own operations
				continue
			}
			base, call := inputs.base(op.name), caller(t, op.name)
			for _, p := range page.parametersOf(op.name, inputType(op.name), nil) {
				key, ok := page.find(op.name, p.name)
				if !ok {
					t.Errorf("the page lacks %s of %s", p.name, op.name)
					continue
				}
				used[key] = true
				sample, ok := inputs.sample(op.name, p.path)
				if !ok {
					t.Errorf("inputs.txt lacks a sample of %v in %s", p.path, op.name)
					continue
				}
				if testing.Short() && i%8 != 0 { // each call builds a store of its own
					continue
				}
				with, without := call(merged(base, sample)), call(merged(base, removed(sample, p.path)))
				if problem := page[key].check(with, without, untouched, valueAt(sample, p.path)); problem != "" {
					t.Errorf("%v of %s %s.\nWith it: %s\nWithout: %s", p.path, op.name, problem, with.answer, without.answer)
				}
			}
		}
		for key := range page {
			if !used[key] {
				t.Errorf("the page has %v, and the model does not", key)
			}
		}
	})
}

func TestEachStorageClassOfTheModelMeansStandard(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for _, class := range types.StorageClass("").Values() {
		l.ann.send("PUT /bucket/k", "bytes", "X-Amz-Storage-Class: "+string(class)).is(200)
		l.ann.send("GET /bucket/k", "").is(200, "bytes").has("X-Amz-Storage-Class: ")
		l.ann.send("GET /bucket", "").is(200, "<StorageClass>STANDARD<")
	}
}

// parameterPage has the rows of parameters in S3-OPERATIONS.md.
type parameterPage map[rowKey]treatment

type rowKey struct{ operation, parameter string }

type treatment struct {
	section string
	code    string // of a refusal
}

func readParameterPage(t *testing.T) parameterPage {
	page, section := parameterPage{}, ""
	for line := range strings.Lines(readText(t, operationsPage)) {
		if title, ok := strings.CutPrefix(line, "### "); ok {
			section = strings.TrimSpace(title)
		}
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		cells := strings.Split(line, "|")
		remark := strings.TrimSpace(cells[3])
		if remark == "" && (section == "Ignored" || section == "Refused") {
			t.Errorf("no reason in %s", line)
		}
		code, _, _ := strings.Cut(strings.TrimPrefix(remark, "`"), "`")
		for _, name := range namesIn(cells[1]) {
			key := rowKey{strings.TrimSpace(cells[2]), name}
			if _, ok := page[key]; ok {
				t.Errorf("the page has %v twice", key)
			}
			page[key] = treatment{section, code}
		}
	}
	return page
}

// namesIn reads a cell such as "`A` `B.{C,D}`".
func namesIn(cell string) (all []string) {
	for word := range strings.FieldsSeq(cell) {
		prefix, fields, _ := strings.Cut(strings.Trim(word, "`}"), "{")
		for field := range strings.SplitSeq(fields, ",") {
			all = append(all, prefix+field)
		}
	}
	return all
}

func (p parameterPage) find(operation, name string) (rowKey, bool) {
	for _, key := range []rowKey{{operation, name}, {"all", name}} {
		if _, ok := p[key]; ok {
			return key, true
		}
	}
	return rowKey{}, false
}

type parameter struct {
	name string   // on the page
	path []string // of fields, from the input
}

func inputType(operation string) reflect.Type {
	method, _ := reflect.TypeFor[*sdk.Client]().MethodByName(operation)
	return method.Type.In(2).Elem()
}

// parametersOf returns the fields of a struct, and those of the documents in it that are not refused whole.
func (p parameterPage) parametersOf(operation string, of reflect.Type, path []string) (all []parameter) {
	for field := range of.Fields() {
		if !field.IsExported() {
			continue
		}
		next := parameter{field.Name, append(slices.Clone(path), field.Name)}
		if path != nil {
			next.name = of.Name() + "." + field.Name
		}
		inner := field.Type
		for inner.Kind() == reflect.Pointer || inner.Kind() == reflect.Slice {
			inner = inner.Elem()
		}
		key, _ := p.find(operation, next.name)
		if inner.Kind() == reflect.Struct && inner != reflect.TypeFor[time.Time]() && p[key].section != "Refused" {
			all = append(all, p.parametersOf(operation, inner, next.path)...)
		} else {
			all = append(all, next)
		}
	}
	return all
}

// outcome is the answer to a call, and what can be read after it.
type outcome struct{ answer, after string }

func (o outcome) succeeded() bool { return strings.HasPrefix(o.answer, "2") }

// check returns how the outcomes of a call with and without a value contradict the treatment; "" if they do not.
func (tr treatment) check(with, without outcome, untouched string, value any) string {
	switch {
	case with.answer == "":
		return "was not sent"
	case tr.section == "Obeyed" && (with == without || strings.HasPrefix(with.answer, "501")):
		return "is not obeyed"
	case tr.section == "Stored and returned" && (!with.succeeded() || with.after == without.after || !shows(with.after, value)):
		return "is not returned"
	case tr.section == "Ignored" && (!with.succeeded() || with != without):
		return "is not ignored"
	case tr.section == "Refused" && (!without.succeeded() || !with.failedWith(tr.code) || with.after != untouched):
		return "is not refused with " + tr.code
	}
	return ""
}

func (o outcome) failedWith(code string) bool { return strings.Contains(o.answer, "<Code>"+code+"<") }

// shows reports whether text has all that is in a value of JSON. Of a time it needs the year.
func shows(text string, value any) bool {
	lacks := func(item any) bool { return !shows(text, item) }
	switch value := value.(type) {
	case map[string]any:
		return shows(text, slices.Collect(maps.Values(value)))
	case []any:
		return !slices.ContainsFunc(value, lacks)
	}
	return strings.Contains(text, strings.TrimSuffix(fmt.Sprint(value), "-01-01T00:00:00Z"))
}

// inputLines are those of testdata/inputs.txt.
type inputLines []inputLine

type inputLine struct {
	kind       string
	operations []string
	value      any
}

func readInputs(t *testing.T) (lines inputLines) {
	for _, match := range regexp.MustCompile(`(?m)^(base|sample) ([\w ]*)(\{.*)$`).FindAllStringSubmatch(readText(t, "testdata/inputs.txt"), -1) {
		line := inputLine{kind: match[1], operations: strings.Fields(match[2])}
		if err := json.Unmarshal([]byte(match[3]), &line.value); err != nil {
			t.Fatalf("%s: %v", match[0], err)
		}
		lines = append(lines, line)
	}
	return lines
}

func (l inputLine) is(kind, operation string) bool {
	return l.kind == kind && (len(l.operations) == 0 || slices.Contains(l.operations, operation))
}

func (lines inputLines) base(operation string) (input any) {
	for _, line := range lines {
		if line.is("base", operation) {
			input = merged(input, line.value)
		}
	}
	return input
}

func (lines inputLines) sample(operation string, path []string) (any, bool) {
	for _, line := range lines {
		if line.is("sample", operation) && valueAt(line.value, path) != nil {
			return line.value, true
		}
	}
	return nil, false
}

// valueAt follows a path through a value of JSON, and through the first item of each list that has the rest.
func valueAt(value any, path []string) any {
	if len(path) == 0 {
		return value
	}
	switch value := value.(type) {
	case map[string]any:
		return valueAt(value[path[0]], path[1:])
	case []any:
		for _, item := range value {
			if found := valueAt(item, path); found != nil {
				return found
			}
		}
	}
	return nil
}

// removed returns a value of JSON without what is at a path.
func removed(value any, path []string) any {
	switch value := value.(type) {
	case map[string]any:
		rest := maps.Clone(value)
		if len(path) == 1 {
			delete(rest, path[0])
		} else {
			rest[path[0]] = removed(value[path[0]], path[1:])
		}
		return rest
	case []any:
		var rest []any
		for _, item := range value {
			rest = append(rest, removed(item, path))
		}
		return rest
	}
	return value
}

// merged lays one value of JSON over another. The first item of a list lies over the other's first.
func merged(under, over any) any {
	switch over := over.(type) {
	case map[string]any:
		below, _ := under.(map[string]any)
		both := map[string]any{}
		maps.Copy(both, below)
		for name, value := range over {
			both[name] = merged(below[name], value)
		}
		return both
	case []any:
		if below, ok := under.([]any); ok {
			return append([]any{merged(below[0], over[0])}, over[1:]...)
		}
	}
	return over
}

// etagOfBytes is the ETag of the text "bytes", which all objects and parts of a modelLab have.
const etagOfBytes = "4b3a6218bb3e3a7303e8a171a60fcf92"

// modelLab is a lab with something for each parameter to act on.
type modelLab struct {
	*lab
	words  *strings.Replacer // of inputs.txt
	upload string            // an open one of the key k
	answer string            // the last that the SDK got
}

func newModelLab(t *testing.T) *modelLab {
	l := &modelLab{lab: newLab(t)}
	l.ann.send("PUT /empty", "").is(200)
	l.encrypt()
	l.addWebhook("hook")
	l.ann.send("PUT /bucket?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>").is(200)
	l.ann.send("PUT /bucket?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>").is(200)
	put := func(key string, headers ...string) http.Header {
		return l.ann.send("PUT /bucket/"+key, "bytes", headers...).is(200).Header()
	}
	lock := []string{"X-Amz-Object-Lock-Mode: GOVERNANCE", "X-Amz-Object-Lock-Retain-Until-Date: 2090-01-01T00:00:00Z", "X-Amz-Object-Lock-Legal-Hold: OFF"}
	old, locked := put("k", lock...), put("locked", lock...)
	put("k")
	put("dir/a")
	l.complete("parts", l.begin("parts"))
	l.upload = l.begin("k", "X-Amz-Checksum-Algorithm: CRC64NVME")
	l.ann.send("PUT /bucket/k?partNumber=1&uploadId="+l.upload, "bytes").is(200)
	const version = "X-Amz-Version-Id"
	l.words = strings.NewReplacer("$UPLOAD", l.upload, "$OLD", old.Get(version), "$LOCKED", locked.Get(version), "$ETAG", etagOfBytes)
	return l
}

func (l *modelLab) begin(key string, headers ...string) string {
	var upload struct{ UploadId string }
	l.ann.send("POST /bucket/"+key+"?uploads", "", headers...).decode(&upload)
	return upload.UploadId
}

func (l *modelLab) complete(key, upload string) {
	l.ann.send("PUT /bucket/"+key+"?partNumber=1&uploadId="+upload, "bytes").is(200)
	l.ann.send("POST /bucket/"+key+"?uploadId="+upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etagOfBytes+"</ETag></Part></CompleteMultipartUpload>")
}

// caller returns a function that tries each input of an operation once, in a new lab.
func caller(t *testing.T, operation string) func(input any) outcome {
	known := map[string]outcome{}
	return func(input any) outcome {
		key := fmt.Sprint(input)
		if _, ok := known[key]; !ok {
			known[key] = newModelLab(t).call(operation, input)
		}
		return known[key]
	}
}

// call has the SDK send an input.
func (l *modelLab) call(operation string, value any) outcome {
	fields := maps.Clone(value.(map[string]any))
	input := reflect.New(inputType(operation))
	if body := input.Elem().FieldByName("Body"); body.IsValid() {
		body.Set(reflect.ValueOf(strings.NewReader(fields["Body"].(string))))
	}
	delete(fields, "Body")
	text, _ := json.Marshal(fields)
	if err := json.Unmarshal([]byte(l.words.Replace(string(text))), input.Interface()); err != nil {
		l.t.Fatalf("%s of %s: %v", text, operation, err)
	}
	client := sdk.New(sdk.Options{
		BaseEndpoint: new("http://localhost:9000"), UsePathStyle: true, Region: "us-east-1", HTTPClient: l, Retryer: aws.NopRetryer{},
		Credentials: aws.AnonymousCredentials{}, RequestChecksumCalculation: aws.RequestChecksumCalculationWhenRequired,
	})
	result := reflect.ValueOf(client).MethodByName(operation).Call([]reflect.Value{reflect.ValueOf(l.t.Context()), input})
	if begun, _ := result[0].Interface().(*sdk.CreateMultipartUploadOutput); begun != nil { // its metadata shows only in the object
		l.complete(*begun.Key, *begun.UploadId)
	}
	return outcome{l.answer, l.readAll()}
}

// Do signs a request of the SDK, and serves it. It spoils a SHA-256, so that the answer shows whether that is checked.
func (l *modelLab) Do(sent *http.Request) (*http.Response, error) {
	r := httptest.NewRequest(sent.Method, sent.URL.String(), sent.Body)
	r.Header, r.ContentLength = sent.Header.Clone(), sent.ContentLength
	if name := checksum.SHA256.Header(); r.Header.Get(name) != "" {
		r.Header.Set(name, checksum.Format(make([]byte, checksum.SHA256.Size()), 0))
	}
	l.ann.signer.Sign(r, time.Now())
	reply := l.serve(r)
	l.answer = describe(reply)
	return reply.Result(), nil
}

// describe returns a reply without the id of its request.
func describe(r reply) string {
	return strings.ReplaceAll(fmt.Sprint(r.Code, r.Header(), r.Body), r.Header().Get(web.HeaderRequestID), "")
}

// readAll returns all that a call can have changed.
func (l *modelLab) readAll() string {
	var all strings.Builder
	for path := range strings.FieldsSeq(`/ /empty?versioning /new?location /new?acl /new?tagging /new?object-lock /new?ownershipControls
		/bucket?versions /bucket?uploads /bucket?acl /bucket?tagging /bucket?cors /bucket?object-lock /bucket?policy /bucket?publicAccessBlock
		/bucket?ownershipControls /bucket?lifecycle /bucket?website /bucket?notification /bucket?encryption /bucket/k /bucket/k?acl /bucket/k?tagging /bucket/k?uploadId=` + l.upload) {
		all.WriteString(describe(l.ann.send("GET "+path, "")))
	}
	return all.String()
}
