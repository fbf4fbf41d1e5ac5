package buckets

import (
	"encoding/xml"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// Notification is the notification configuration. The right read suffices to get it.
var Notification = Setting{get: policy.GetBucketNotification, put: policy.PutBucketNotification, show: showNotification, read: readNotification}

func showNotification(b *metadata.Bucket) (*s3request.Document, error) {
	d := s3request.NewDocument("NotificationConfiguration")
	for _, rule := range b.Notifications {
		d.Open(rule.Element+"Configuration").Optional("Id", rule.ID).Text(rule.Element, rule.ARN)
		for _, event := range rule.Events {
			d.Text("Event", event)
		}
		if len(rule.Filter) > 0 {
			d.Open("Filter").Open("S3Key")
			for _, filter := range rule.Filter {
				d.Open("FilterRule").Text("Name", filter.Name).Text("Value", filter.Value).Close()
			}
			d.Close().Close()
		}
		d.Close()
	}
	return d, nil
}

// ListWebhooks names the webhooks among which a caller may choose for the bucket.
func (h *Handlers) ListWebhooks(w http.ResponseWriter, r *s3request.Request) error {
	if _, err := h.get(r, policy.PutBucketNotification); err != nil {
		return err
	}
	targets, err := metadata.ListTargets(r.Context(), h.metadata)
	if err != nil {
		return err
	}
	d := s3request.NewDocument("Webhooks")
	for _, t := range targets {
		if t.Kind.IsChosenByRules() {
			d.Text("Name", t.Name)
		}
	}
	return d.Send(w, http.StatusOK)
}

// notificationElement is a child of NotificationConfiguration.
type notificationElement struct {
	XMLName                     xml.Name
	ID                          string `xml:"Id"`
	Queue, Topic, CloudFunction string
	Event                       []string
	Filter                      struct {
		S3Key struct {
			FilterRule []metadata.Pair
			Other      []xml.Name `xml:",any"`
		}
		Other []xml.Name `xml:",any"`
	}
	Other []xml.Name `xml:",any"`
}

// readNotification reads a document NotificationConfiguration. The metadata checks the number and the size
// of the rules, their webhooks, and that they do not overlap.
func readNotification(r *s3request.Request, _ *metadata.Bucket) (change metadata.UpdateBucket, _ error) {
	var d struct {
		XMLName  xml.Name              `xml:"NotificationConfiguration"`
		Elements []notificationElement `xml:",any"`
	}
	if err := readXML(r, &d); err != nil {
		return change, err
	}
	var rules []metadata.NotificationRule
	for _, element := range d.Elements {
		rule, err := element.rule()
		if err != nil {
			return change, err
		}
		rules = append(rules, rule)
	}
	return metadata.UpdateBucket{Notifications: &rules}, nil
}

func (e notificationElement) rule() (rule metadata.NotificationRule, err error) {
	arns := map[string]string{"QueueConfiguration": e.Queue, "TopicConfiguration": e.Topic, "CloudFunctionConfiguration": e.CloudFunction}
	name, unknown := e.XMLName.Local, slices.Concat(e.Other, e.Filter.Other, e.Filter.S3Key.Other)
	arn, isRule := arns[name]
	switch {
	case name == "EventBridgeConfiguration":
		return rule, s3error.New(s3error.NotImplemented, "weedd does not support EventBridge. Choose a webhook in a QueueConfiguration.")
	case !isRule:
		return rule, s3error.New(s3error.MalformedXML, "A NotificationConfiguration has no element %.40q.", name)
	case len(unknown) > 0:
		return rule, s3error.New(s3error.MalformedXML, "A %s has no element %.40q.", name, unknown[0].Local)
	case arn == "" || len(e.Event) == 0:
		return rule, s3error.New(s3error.MalformedXML, "A %s needs an ARN and an Event.", name)
	}
	rule = metadata.NotificationRule{ID: e.ID, Element: strings.TrimSuffix(name, "Configuration"), ARN: arn, Events: e.Event}
	if rule.Target, err = webhookOf(arn); err != nil {
		return rule, err
	}
	if err := checkEvents(e.Event); err != nil {
		return rule, err
	}
	err = setFilter(&rule, e.Filter.S3Key.FilterRule)
	return rule, err
}

// webhookOf returns the name in an ARN. That is its last field, except in MinIO's spelling, arn:minio:sqs::NAME:webhook.
func webhookOf(arn string) (string, error) {
	fields := strings.Split(arn, ":")
	switch {
	case len(fields) < 6 || fields[0] != "arn":
		return "", s3error.New(s3error.InvalidArgument, "%.100q is not the ARN of a webhook, such as arn:aws:sqs:::NAME.", arn)
	case fields[5] == "webhook" && fields[4] != "" && !strings.HasPrefix(fields[1], "aws"):
		return fields[4], nil
	}
	return fields[len(fields)-1], nil
}

// anyRead is MinIO's event for reads. "mc event add" asks for it by default, so it may stand beside others.
const anyRead = "s3:ObjectAccessed:*"

func checkEvents(events []string) error {
	hasOthers := slices.ContainsFunc(events, func(name string) bool { return name != anyRead })
	for _, name := range events {
		if !metadata.IsEventName(name) && (name != anyRead || !hasOthers) {
			return s3error.New(s3error.InvalidArgument,
				"weedd has no event %.60q. It has those of s3:ObjectCreated:*, s3:ObjectRemoved:*, s3:ObjectTagging:* and s3:LifecycleExpiration:*.", name)
		}
	}
	return nil
}

// setFilter gives a rule its prefix and suffix. As at Amazon, their names may have any case, and their values are
// encoded like the key in a message. The names are kept in lower case, since mc finds no others when it removes a rule.
func setFilter(rule *metadata.NotificationRule, filters []metadata.Pair) error {
	unset := map[string]*string{"prefix": &rule.Prefix, "suffix": &rule.Suffix}
	for _, filter := range filters {
		name := strings.ToLower(filter.Name)
		value, err := url.QueryUnescape(filter.Value)
		switch {
		case unset[name] == nil:
			return s3error.New(s3error.InvalidArgument, "A filter has at most one prefix and one suffix, and no further %.40q.", filter.Name)
		case err != nil || strings.Contains(filter.Value, "*"):
			return s3error.New(s3error.InvalidArgument, "The %s %.100q must be URL-encoded, and has no wildcards. Write %% as %%25, + as %%2B, and * as %%2A.", name, filter.Value)
		case len(value) > metadata.MaxKeyLength:
			return s3error.New(s3error.InvalidArgument, "A %s has at most %d bytes.", name, metadata.MaxKeyLength)
		}
		*unset[name] = value
		delete(unset, name)
		rule.Filter = append(rule.Filter, metadata.Pair{Name: name, Value: filter.Value})
	}
	return nil
}
