package api

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

const (
	hookARN   = "arn:aws:sqs:::hook"
	onCreated = "<Event>s3:ObjectCreated:*</Event>"
)

func (l *lab) addWebhook(name string) {
	l.command(metadata.Command{PutTarget: &metadata.PutTarget{Target: metadata.Target{Name: name, Kind: metadata.Webhook, URL: "http://receiver.test"}}})
}

// announced returns the keys in the feed of a webhook.
func (l *lab) announced(webhook string) (keys []string) {
	page := &metadata.ChangePage{Target: metadata.TargetRef{Name: webhook}}
	a, err := l.metadata.Store.Ask(l.t.Context(), metadata.Query{Caller: metadata.Caller{Admin: true}, Changes: page})
	if err != nil {
		l.t.Fatal(err)
	}
	for _, c := range a.Changes {
		keys = append(keys, c.Key)
	}
	return keys
}

func (c client) putNotification(rules string) reply {
	return c.send("PUT /bucket?notification", "<NotificationConfiguration>"+rules+"</NotificationConfiguration>")
}

func queueRule(arn, rest string) string {
	return "<QueueConfiguration><Queue>" + arn + "</Queue>" + rest + "</QueueConfiguration>"
}

func keyFilter(namesAndValues ...string) string {
	text := ""
	for pair := range slices.Chunk(namesAndValues, 2) {
		text += fmt.Sprintf("<FilterRule><Name>%s</Name><Value>%s</Value></FilterRule>", pair[0], pair[1])
	}
	return "<Filter><S3Key>" + text + "</S3Key></Filter>"
}

func TestNotificationRulesAreReadBackAsTheyWerePut(t *testing.T) {
	l := newLab(t)
	l.addWebhook("hook")
	rules := "<TopicConfiguration><Id>a&amp;b</Id><Topic>arn:aws:sns:eu-west-1:123456789012:hook</Topic><Event>s3:ObjectRemoved:Delete</Event></TopicConfiguration>" +
		queueRule("arn:minio:sqs::hook:webhook", onCreated+"<Event>s3:ObjectAccessed:*</Event>"+keyFilter("suffix", ".jpg", "prefix", "a+b%3d/")) +
		"<CloudFunctionConfiguration><CloudFunction>arn:aws:lambda:::function:hook</CloudFunction><Event>s3:ObjectTagging:*</Event></CloudFunctionConfiguration>"
	l.ann.putNotification(strings.Replace(rules, "prefix", "Prefix", 1)).is(200)
	l.ann.send("GET /bucket?notification", "").is(200, ">"+rules+"</NotificationConfiguration>")

	l.ann.putNotification("").is(200)
	l.ann.send("PUT /bucket/"+url.PathEscape("a b=/c.jpg"), "").is(200)
	if body := l.ann.send("GET /bucket?notification", "").is(200).Body.String(); strings.Contains(body, "hook") || len(l.announced("hook")) > 0 {
		t.Errorf("an empty configuration leaves %s, and the events %q", body, l.announced("hook"))
	}
}

func TestAFilterIsDecodedLikeTheKeyInAMessage(t *testing.T) {
	keys := []string{"a b/x", "a+b/x", "A B/x", "100%/x", "ü*/x"}
	for value, want := range map[string]string{"a+b/": "a b/x", "a b": "a b/x", "a%2Bb%2F": "a+b/x", "100%25": "100%/x", "ü%2A": "ü*/x", "%C3%BC": "ü*/x"} {
		l := newLab(t)
		l.addWebhook("hook")
		l.ann.putNotification(queueRule(hookARN, onCreated+keyFilter("prefix", value, "suffix", "%2Fx"))).is(200)
		for _, key := range keys {
			l.ann.send("PUT /bucket/"+url.PathEscape(key), "").is(200)
			l.ann.send("PUT /bucket/"+url.PathEscape(key+"y"), "").is(200)
		}
		if got := l.announced("hook"); !slices.Equal(got, []string{want}) {
			t.Errorf("the prefix %q chooses %q, want %q", value, got, want)
		}
	}
}

func TestAnARNNamesAWebhookInEachSpelling(t *testing.T) {
	for arn, want := range map[string]string{
		hookARN: "hook", "arn:minio:sqs:eu:hook:webhook": "hook", "arn:aws:lambda:r:123456789012:function:hook": "hook",
		"arn:aws:sqs:r:123456789012:webhook": "webhook", "arn:weedd:sqs:::webhook": "webhook",
	} {
		l := newLab(t)
		l.addWebhook(want)
		l.ann.putNotification(queueRule(arn, onCreated)).is(200)
	}
}

func TestARefusedNotificationNamesItsCauseAndChangesNothing(t *testing.T) {
	l := newLab(t)
	l.addWebhook("hook")
	valid := queueRule(hookARN, onCreated)
	l.ann.putNotification(valid).is(200)
	event := func(name string) string { return queueRule(hookARN, "<Event>"+name+"</Event>") }
	filtered := func(words ...string) string { return queueRule(hookARN, onCreated+keyFilter(words...)) }
	for _, c := range []struct {
		rules string
		code  s3error.Code
		cause string
	}{
		{"<EventBridgeConfiguration/>", s3error.NotImplemented, "EventBridge"},
		{"<LambdaFunctionConfiguration/>", s3error.MalformedXML, "LambdaFunctionConfiguration"},
		{queueRule(hookARN, onCreated+"<Prefix>a</Prefix>"), s3error.MalformedXML, "Prefix"},
		{queueRule(hookARN, onCreated+"<Filter><Key/></Filter>"), s3error.MalformedXML, "Key"},
		{queueRule(hookARN, onCreated+"<Filter><S3Key><Prefix>a</Prefix></S3Key></Filter>"), s3error.MalformedXML, "Prefix"},
		{queueRule(hookARN, ""), s3error.MalformedXML, "an Event"},
		{queueRule("", onCreated), s3error.MalformedXML, "an ARN"},
		{queueRule("http://receiver.test", onCreated), s3error.InvalidArgument, "not the ARN"},
		{queueRule("arn:aws:sqs:::other", onCreated), s3error.InvalidArgument, "no webhook named"},
		{event("s3:ObjectAccessed:*"), s3error.InvalidArgument, "no event"},
		{queueRule(hookARN, strings.Repeat("<Event>s3:ObjectAccessed:*</Event>", 2)), s3error.InvalidArgument, "no event"},
		{queueRule(hookARN, onCreated+"<Event>s3:ObjectRestore:*</Event>"), s3error.InvalidArgument, "ObjectRestore"},
		{event("ObjectCreated:Put"), s3error.InvalidArgument, "no event"},
		{event("s3:ObjectLock:Put"), s3error.InvalidArgument, "no event"},
		{filtered("infix", "a"), s3error.InvalidArgument, "infix"},
		{filtered("prefix", "a", "Prefix", "b"), s3error.InvalidArgument, "at most one prefix"},
		{filtered("suffix", "*.jpg"), s3error.InvalidArgument, "no wildcards"},
		{filtered("prefix", "100%"), s3error.InvalidArgument, "URL-encoded"},
		{filtered("prefix", strings.Repeat("a", 1025)), s3error.InvalidArgument, "at most 1024"},
		{filtered("prefix", "a+") + filtered("prefix", "a%20b"), s3error.InvalidArgument, "overlap"},
	} {
		r := l.ann.putNotification(c.rules)
		r.fails(c.code)
		r.is(c.code.Status(), c.cause)
	}
	l.ann.send("GET /bucket?notification", "").is(200, ">"+valid+"</NotificationConfiguration>")
}

func TestOnlyAnOwnerChoosesWebhooks(t *testing.T) {
	l := newLab(t)
	l.addWebhook("hook")
	bucket := metadata.BucketRef{Name: "bucket"}
	mirror := metadata.Target{Name: "offsite", Kind: metadata.Mirror, Bucket: bucket, URL: "http://far.test", RemoteBucket: "copy", AccessKey: "key", Secret: "secret"}
	l.command(metadata.Command{PutTarget: &metadata.PutTarget{Target: mirror}})
	l.command(metadata.Command{Bucket: bucket, Grant: &metadata.Grant{Key: "bob", Right: rights.Write}})
	l.ann.send("GET /bucket?weedd-webhooks", "").is(200, "><Name>hook</Name></Webhooks>")
	for _, c := range []client{l.bob, l.anonymous} {
		c.send("GET /bucket?weedd-webhooks", "").fails(s3error.AccessDenied)
		c.putNotification(queueRule(hookARN, onCreated)).fails(s3error.AccessDenied)
	}
	l.bob.send("GET /bucket?notification", "").is(200) // as in 0.3.0
	l.anonymous.send("GET /bucket?notification", "").fails(s3error.AccessDenied)
}
