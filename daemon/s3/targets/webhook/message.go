package webhook

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
	"time"

	"weedd/daemon/s3/metadata"
)

const (
	timeLayout = "2006-01-02T15:04:05.000Z"
	testEvent  = "s3:TestEvent"
)

// message is the body of a request.
type message struct {
	EventName, Key       string   `json:",omitempty"` // only in MinIO's form
	Service, Event, Time string   `json:",omitempty"` // only in a test
	Records              []record `json:",omitzero"`
}

type record struct {
	EventVersion      string   `json:"eventVersion"`
	EventSource       string   `json:"eventSource"`
	Region            string   `json:"awsRegion"`
	EventTime         string   `json:"eventTime"`
	EventName         string   `json:"eventName"`
	UserIdentity      identity `json:"userIdentity"`
	RequestParameters struct {
		Address   string  `json:"sourceIPAddress"`
		Principal *string `json:"principalId,omitempty"` // only in MinIO's exact form
		Region    *string `json:"region,omitempty"`      // likewise
	} `json:"requestParameters"`
	// The metadata does not know the ids of requests. Receivers' parsers demand the fields, so both have the sequencer.
	ResponseElements struct {
		RequestID metadata.Sequencer `json:"x-amz-request-id"`
		HostID    metadata.Sequencer `json:"x-amz-id-2"`
	} `json:"responseElements"`
	S3 struct {
		SchemaVersion string `json:"s3SchemaVersion"`
		RuleID        string `json:"configurationId"`
		Bucket        bucket `json:"bucket"`
		Object        object `json:"object"`
	} `json:"s3"`
	Source *source `json:"source,omitempty"` // only in MinIO's exact form
}

// source is the caller. The metadata knows only its host.
type source struct {
	Host      string `json:"host"`
	Port      string `json:"port"`
	UserAgent string `json:"userAgent"`
}

type identity struct {
	PrincipalID string `json:"principalId"`
}

type bucket struct {
	Name  string   `json:"name"`
	Owner identity `json:"ownerIdentity"`
	ARN   string   `json:"arn"`
}

type object struct {
	Key          string             `json:"key"`
	Size         *int64             `json:"size,omitempty"`
	ETag         string             `json:"eTag,omitempty"`
	ContentType  string             `json:"contentType,omitempty"`
	UserMetadata map[string]string  `json:"userMetadata,omitempty"`
	Version      metadata.VersionID `json:"versionId,omitempty"`
	Sequencer    metadata.Sequencer `json:"sequencer"`
}

func testMessage(form metadata.MessageForm, now time.Time) message {
	m := message{Service: "Amazon S3", Event: testEvent, Time: now.UTC().Format(timeLayout)}
	if form == metadata.MinIOForm { // its receivers know no message without these
		m.EventName, m.Records = testEvent, []record{}
	}
	return m
}

func eventMessage(t metadata.Target, c metadata.Change) message {
	r := record{
		EventVersion: "2.1", EventSource: "aws:s3", Region: cmp.Or(c.Region, "us-east-1"), EventTime: c.Time.UTC().Format(timeLayout),
		EventName: string(c.Event), UserIdentity: identity{c.Principal},
	}
	r.RequestParameters.Address = c.Address
	r.ResponseElements.RequestID, r.ResponseElements.HostID = c.Sequencer, c.Sequencer
	r.S3.SchemaVersion, r.S3.RuleID = "1.0", c.RuleID
	r.S3.Bucket = bucket{Name: c.Bucket, Owner: identity{c.BucketOwner}, ARN: "arn:aws:s3:::" + c.Bucket}
	r.S3.Object = objectOf(c)
	if t.Form != metadata.MinIOForm {
		return message{Records: []record{r}}
	}
	if t.Exact {
		r.followMinIO(c)
	}
	r.EventSource, r.EventName = "minio:s3", "s3:"+r.EventName
	return message{EventName: r.EventName, Key: c.Bucket + "/" + c.Key, Records: []record{r}}
}

// followMinIO changes what 0.4.0 has sent otherwise than MinIO does.
func (r *record) followMinIO(c metadata.Change) {
	r.EventVersion, r.Source = "2.0", &source{Host: c.Address}
	r.RequestParameters.Principal, r.RequestParameters.Region = &c.Principal, &c.Region
	o := &r.S3.Object
	o.Key = url.QueryEscape(c.Key)
	if o.UserMetadata == nil { // a removal
		return
	}
	o.ContentType = cmp.Or(o.ContentType, "binary/octet-stream")
	o.UserMetadata["content-type"] = o.ContentType
	for _, h := range c.Headers {
		o.UserMetadata[strings.ToLower(h.Name)] = h.Value
	}
}

// objectOf describes the object of a change. Only the rows for MinIO's form have metadata.
func objectOf(c metadata.Change) object {
	o := object{Key: strings.ReplaceAll(url.QueryEscape(c.Key), "%2F", "/"), Version: c.Version, Sequencer: c.Sequencer}
	if c.DeleteMarker || c.Event == metadata.Removed || c.Event == metadata.Lapsed {
		return o
	}
	o.Size, o.ETag, o.ContentType = &c.Size, c.ETag, c.ContentType
	o.UserMetadata = map[string]string{}
	for _, item := range c.User {
		o.UserMetadata[http.CanonicalHeaderKey("x-amz-meta-"+item.Name)] = item.Value
	}
	return o
}
