package s3import

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/buckets"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3rules"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/targets/s3client"
	"weedd/daemon/s3/upkeep/lifecycle"
)

// Note says that something does not come, or behaves differently.
type Note struct {
	Topic string `json:"topic"`
	Text  string `json:"text"`
	// IsRoutine says that most imports have it, and that it seldom needs the operator.
	IsRoutine bool `json:"-"`
}

func notice(topic, text string) Note  { return Note{Topic: topic, Text: text} }
func routine(topic, text string) Note { return Note{Topic: topic, Text: text, IsRoutine: true} }

// settings are those of a bucket of the source, as far as weedd can have them.
type settings struct {
	metadata.Bucket
	isMinIO bool

	topics []string // of the settings that come, wholly or in part
	notes  []Note
	topic  string // of the setting that is being read
	// lacksGuard says that something which restricts access does not come. Then nothing comes that gives access.
	lacksGuard bool
	publicLeft int      // how many of the policy's allowances for everybody have not come
	losses     []string // of visitors, by the statements that have come
}

type sourceSetting struct {
	query, topic string
	take         taker
	essential    bool // without it, versions or locks would be lost
	guards       bool // it may restrict access
}

// taker adds the document of a setting to s.
type taker func(s *settings, document []byte) (comes bool, _ error)

// sourceSettings lists what is read of a bucket. Those that restrict access come before those that give it.
var sourceSettings = []sourceSetting{
	{query: "versioning", topic: "versioning", take: (*settings).takeVersioning, essential: true},
	{query: "object-lock", topic: LockTopic, take: (*settings).takeLock, essential: true},
	{
		query: "publicAccessBlock", topic: "public access block",
		take: whole(buckets.Block, (*settings).takeBlock), guards: true,
	},
	{
		query: "ownershipControls", topic: "ownership",
		take: whole(buckets.Ownership, (*settings).takeOwnership), guards: true,
	},
	{query: "policy", topic: "policy", take: (*settings).takePolicy, guards: true},
	{query: "acl", topic: "ACL", take: (*settings).takeACL},
	{query: "lifecycle", topic: "lifecycle", take: (*settings).takeLifecycle},
	{query: "cors", topic: "CORS", take: whole(buckets.CORS, (*settings).takeCORS)},
	{query: "tagging", topic: "tags", take: whole(buckets.Tags, (*settings).takeTags)},
	{query: "website", topic: "web site", take: whole(buckets.Website, (*settings).takeWebsite)},
	{query: "encryption", topic: "encryption", take: (*settings).takeEncryption},
	{
		query: "notification", topic: "notifications",
		take: leave("Add a webhook with weedd s3 target add, and put the rules again after the import."),
	},
	{
		query: "replication", topic: "replication",
		take: leave("Add a mirror or a replica with weedd s3 target add after the import."),
	},
	{query: "logging", topic: "logging", take: leave("s3.audit_log records the requests to all buckets.")},
}

// read fills s with the source's settings, and with notes. The caller has set the bucket's name and s.ActiveKey.
func (s *settings) read(ctx context.Context, source *Source, server s3client.Options) error {
	for _, setting := range sourceSettings {
		s.topic = setting.topic
		if err := s.readOne(ctx, source, setting); err != nil {
			return fmt.Errorf("read its %s: %w", s.topic, err)
		}
	}
	s.noteHabits(ctx, source)
	if s.isMinIO {
		s.noteQuota(ctx, server)
	}
	return ctx.Err()
}

// readOne takes a setting, or notes why it does not come. It fails only if the import cannot go on.
func (s *settings) readOne(ctx context.Context, source *Source, setting sourceSetting) error {
	document, err := source.document(ctx, setting.query)
	if err != nil {
		refusal := refusalOf(err)
		isRefusedForGood := refusal.Status != 0 && !refusal.MayPass()
		if setting.essential || !isRefusedForGood {
			return source.Explain(err)
		}
		s.leaveOut(setting, "The source refuses to show it ("+err.Error()+").")
		return nil
	}
	if document == nil { // the bucket lacks this setting
		return nil
	}
	switch comes, err := setting.take(s, document); {
	case err != nil && setting.essential:
		return err
	case err != nil:
		s.leaveOut(setting, reason(err))
	case comes:
		s.topics = append(s.topics, s.topic)
	}
	return nil
}

// leaveOut notes why a setting is not imported. If it may restrict access, no later one that gives access comes.
func (s *settings) leaveOut(setting sourceSetting, why string) {
	s.lacksGuard = s.lacksGuard || setting.guards
	s.note("This setting does not come. %s", why)
}

func (s *settings) note(format string, args ...any) {
	s.notes = append(s.notes, notice(s.topic, fmt.Sprintf(format, args...)))
}

func (s *settings) noteRoutine(text string) { s.notes = append(s.notes, routine(s.topic, text)) }

// sentence says why a setting does not come, in the form that the parsers' refusals have.
type sentence string

func (s sentence) Error() string { return string(s) }

// reason returns the sentence of a parser's refusal, without its code.
func reason(err error) string {
	if e, ok := errors.AsType[*s3error.Error](err); ok {
		return e.Message
	}
	return err.Error()
}

// document returns a setting of the bucket, or nil if it has none. Stores have many ways to say that.
func (s *Source) document(ctx context.Context, query string) (document []byte, _ error) {
	err := s.Get(ctx, "", url.Values{query: {""}}, &document)
	switch refusal := refusalOf(err); {
	case refusal.Code == "NoSuchBucket":
		return nil, errNoBucket
	case refusal.Status == http.StatusNotFound, refusal.Status == http.StatusNotImplemented:
		return nil, nil
	case err == nil && isBlank(document):
		return nil, nil
	}
	return document, err
}

var errNoBucket = errors.New("the source has no such bucket")

// isBlank reports whether a document has no text, or is the listing with which SeaweedFS answers an unknown query.
func isBlank(document []byte) bool {
	decoder := xml.NewDecoder(bytes.NewReader(document))
	for {
		token, err := decoder.Token()
		if err != nil { // the end, or broken XML, which the setting's parser is to refuse
			_, isBroken := errors.AsType[*xml.SyntaxError](err)
			return !isBroken
		}
		if start, ok := token.(xml.StartElement); ok && start.Name.Local == "ListBucketResult" {
			return true
		}
		if text, ok := token.(xml.CharData); ok && len(bytes.TrimSpace(text)) > 0 {
			return false
		}
	}
}

// whole returns the taker for a setting that comes only if weedd's gateway would accept all of its document.
func whole(setting buckets.Setting, take func(*settings, metadata.UpdateBucket) error) taker {
	return func(s *settings, document []byte) (bool, error) {
		change, err := setting.Parse(document, &s.Bucket)
		if err != nil {
			return false, err
		}
		return true, take(s, change)
	}
}

// leave returns the taker for a setting that never comes. The report gives the advice instead.
func leave(advice string) taker {
	return func(*settings, []byte) (bool, error) { return false, sentence(advice) }
}

func (s *settings) takeVersioning(document []byte) (comes bool, _ error) {
	var d struct {
		XMLName xml.Name `xml:"VersioningConfiguration"`
		Status  metadata.Versioning
	}
	if err := xml.Unmarshal(document, &d); err != nil {
		return false, err
	}
	if d.Status != metadata.VersioningEnabled && d.Status != metadata.VersioningSuspended {
		return false, nil
	}
	s.Versioning = d.Status
	if _, err := buckets.Versioning.Parse(document, &s.Bucket); err != nil {
		s.note("Versioning is %s for all keys, without the source's further options. %s", d.Status, reason(err))
	}
	return true, nil
}

func (s *settings) takeLock(document []byte) (comes bool, _ error) {
	var d struct {
		XMLName           xml.Name `xml:"ObjectLockConfiguration"`
		ObjectLockEnabled string
	}
	if err := xml.Unmarshal(document, &d); err != nil || d.ObjectLockEnabled != "Enabled" {
		return false, err
	}
	change, err := buckets.Lock.Parse(document, &s.Bucket)
	if err != nil {
		change.Lock = &metadata.BucketLock{}
		s.note("The locks of its versions come, but its default retention does not. %s", reason(err))
	}
	s.Versioning, s.Lock = metadata.VersioningEnabled, change.Lock
	return true, nil
}

func (s *settings) takeACL(document []byte) (comes bool, _ error) {
	var d struct {
		Owner    string   `xml:"Owner>ID"`
		Grantees []string `xml:"AccessControlList>Grant>Grantee>ID"`
	}
	if err := xml.Unmarshal(document, &d); err != nil {
		return false, err
	}
	owner := cmp.Or(d.Owner, cmp.Or(d.Grantees...)) // Garage names no owner
	change, err := buckets.ACL.Parse(document, &metadata.Bucket{Owner: owner})
	switch {
	case err != nil || *change.ACL == rights.Private:
		return false, err
	case s.lacksGuard:
		s.note("The ACL %s does not come, because a setting that restricts access does not.", *change.ACL)
	case *change.ACL != rights.PublicRead: // the other ACLs admit different people at different stores
		s.note("The ACL %s does not come. "+
			"If you want it, set it after the import: weedd s3 bucket set %s --acl %[1]s", *change.ACL, s.Name)
	case s.Ownership.Check(*change.ACL) == nil: // the ownership may turn ACLs off
		s.ACL = *change.ACL
	}
	return s.ACL != rights.Private, nil
}

// takeLifecycle takes the rules that weedd supports wholly; fewer rules never delete more here. It parses each rule in
// a document of its own, since the parser refuses a whole document for one bad rule.
func (s *settings) takeLifecycle(document []byte) (comes bool, _ error) {
	var d struct {
		XMLName xml.Name `xml:"LifecycleConfiguration"`
		Rule    []struct {
			ID             string
			Filter, Prefix *struct{}
			Text           string `xml:",innerxml"`
		}
	}
	if err := xml.Unmarshal(document, &d); err != nil {
		return false, err
	}
	refusalsByRule, err := lifecycle.FindOverruled(document)
	if err != nil {
		return false, err
	}
	var rules []s3rules.LifecycleRule
	for i, r := range d.Rule {
		if r.Filter == nil && r.Prefix == nil { // Garage leaves out an empty filter
			r.Text += "<Filter/>"
		}
		alone := "<LifecycleConfiguration><Rule>" + r.Text + "</Rule></LifecycleConfiguration>"
		parsed, err := lifecycle.Parse([]byte(alone))
		if s.isMinIO {
			err = cmp.Or(err, refusalsByRule[i]) // at MinIO, an earlier rule may keep what this one would delete here
		}
		if err != nil {
			s.note("No part of this rule comes. %s The rule: %s", reason(err), r.Text)
			continue
		}
		parsed[0].ID = cmp.Or(r.ID, fmt.Sprint("imported-", i+1))
		rules = append(rules, parsed[0])
	}
	hasFilter := func(r s3rules.LifecycleRule) bool { return !r.WithoutFilter }
	if slices.ContainsFunc(rules, hasFilter) { // a bucket cannot mix rules with and without a filter
		for i := range rules {
			rules[i].WithoutFilter = false
		}
	}
	if err := s3rules.CheckLifecycle(rules); err != nil || len(rules) == 0 {
		return false, err
	}
	s.Lifecycle = rules
	s.noteRoutine("The rules rest until the import is finished. " +
		"Then they count from the times that the objects had at the source.")
	return true, nil
}

func (s *settings) takeBlock(change metadata.UpdateBucket) error {
	s.PublicAccess = change.PublicAccess.Block
	return nil
}

func (s *settings) takeOwnership(change metadata.UpdateBucket) error {
	if err := change.Ownership.Check(rights.Private); err != nil {
		return err
	}
	s.Ownership = *change.Ownership
	return nil
}

func (s *settings) takeCORS(change metadata.UpdateBucket) error {
	if err := s3rules.CheckCORS(*change.CORS); err != nil {
		return err
	}
	s.CORS = *change.CORS
	return nil
}

func (s *settings) takeTags(change metadata.UpdateBucket) error {
	slices.SortFunc(*change.Tags, compareNames)
	if err := s3rules.CheckTags(*change.Tags, s3rules.MaxBucketTags); err != nil {
		return err
	}
	s.Tags = *change.Tags
	return nil
}

func (s *settings) takeWebsite(change metadata.UpdateBucket) error {
	s.Website = *change.Website
	if s.Policy == "" {
		s.note("weedd shows a site only to visitors whom a policy lets read, and no policy comes. " +
			"Put one after the import.")
	}
	return nil
}

func (s *settings) takeEncryption(document []byte) (comes bool, _ error) {
	bucket := s.Bucket
	bucket.LikeMinIO = s.isMinIO // in such a bucket, the parser lets aws:kms stand for the store's key
	change, err := buckets.Encryption.Parse(document, &bucket)
	if err != nil && s.ActiveKey.IsZero() {
		s.note("The source encrypts this bucket, but weedd would store it unencrypted. "+
			"%s %s Do that before the import.", refusesSSE, reason(metadata.ErrEncryptionOff()))
		return false, nil
	}
	if err != nil {
		return false, err
	}
	s.Encryption = *change.Encryption
	return true, nil
}

// updateOf returns the change that gives b the source's settings. It leaves alone what only admins of weedd set.
func (s *settings) updateOf(b *metadata.Bucket) (change metadata.UpdateBucket, differs bool) {
	wanted := s.Bucket
	wanted.Owner, wanted.Grants, wanted.Quota = b.Owner, b.Grants, b.Quota
	wanted.Replica, wanted.Notifications = b.Replica, b.Notifications
	wanted.LikeMinIO, wanted.Expect, wanted.NoTrash = b.LikeMinIO, b.Expect, b.NoTrash
	if !b.LikeMinIO { // a master may have been too old for LikeMinIO, and then does not know NamedOriginsOnly either
		wanted.NamedOriginsOnly = b.NamedOriginsOnly
	}
	change = *b.UpdateTo(wanted)
	change.Owner, change.Quota = nil, nil // nil leaves them as they are
	return change, !b.HasSettingsOf(&wanted)
}
