package metadata

import (
	"slices"
	"strings"

	"weedd/daemon/s3/api/s3error"
)

// maxNotificationsSize bounds the bytes of text in a bucket's rules, which each entry with a write there decodes.
const maxNotificationsSize = 32 << 10

// webhookEvents are the events that a rule can choose.
var webhookEvents = []Event{
	CreatedByPut, CreatedByPost, CreatedByCopy, CreatedByUpload, Removed, RemovedByMarker, Lapsed, LapsedByMarker, TagsPut, TagsDeleted,
}

func (n *NotificationRule) matches(event Event, key string) bool {
	return strings.HasPrefix(key, n.Prefix) && strings.HasSuffix(key, n.Suffix) && n.chooses(event)
}

func (n *NotificationRule) chooses(event Event) bool {
	return event != LockChanged && slices.ContainsFunc(n.Events, event.isChosenBy)
}

// isChosenBy reports whether a name in a rule, such as s3:ObjectCreated:Put or s3:ObjectCreated:*, stands for e.
func (e Event) isChosenBy(name string) bool {
	family, _, _ := strings.Cut(string(e), ":")
	chosen, hasPrefix := strings.CutPrefix(name, "s3:")
	chosenFamily, isFamily := strings.CutSuffix(chosen, ":*")
	return hasPrefix && (chosen == string(e) || isFamily && chosenFamily == family)
}

// IsEventName reports whether a name in a rule chooses any event.
func IsEventName(name string) bool {
	return slices.ContainsFunc(webhookEvents, func(e Event) bool { return e.isChosenBy(name) })
}

// overlaps reports whether both rules may send one event to the same webhook. Unlike at Amazon, different
// webhooks may get the same event.
func (n *NotificationRule) overlaps(other *NotificationRule) bool {
	return n.Target == other.Target &&
		(strings.HasPrefix(n.Prefix, other.Prefix) || strings.HasPrefix(other.Prefix, n.Prefix)) &&
		(strings.HasSuffix(n.Suffix, other.Suffix) || strings.HasSuffix(other.Suffix, n.Suffix)) &&
		slices.ContainsFunc(webhookEvents, func(e Event) bool { return n.chooses(e) && other.chooses(e) })
}

// overlapPhrase is what "mc event add --ignore-existing" looks for in a refusal.
const overlapPhrase = "An object key name filtering rule defined with overlapping prefixes, overlapping suffixes, " +
	"or overlapping combinations of prefixes and suffixes for the same event types is refused."

func checkNotifications(w *writer, b *bucket, rules []NotificationRule) error {
	if err := checkNotificationsSize(rules); err != nil {
		return err
	}
	for i, rule := range rules {
		f, err := w.openFeed(TargetRef{Name: rule.Target})
		if err != nil || !f.Kind.IsChosenByRules() {
			return invalid("There is no webhook named %.64q. An admin adds one with weedd s3 target add.", rule.Target)
		}
		if !w.target(f).Serves(b.name) {
			return invalid("Webhook %q is limited to other buckets. An admin changes that with --buckets of weedd s3 target set.", rule.Target)
		}
		for j, earlier := range rules[:i] {
			if rule.ID != "" && rule.ID == earlier.ID {
				return invalid("Two notification rules have the id %.255q.", rule.ID)
			}
			if rule.overlaps(&earlier) {
				return invalid("The notification rules %d and %d overlap: both would send the same event to webhook %q. "+overlapPhrase, j+1, i+1, rule.Target)
			}
		}
	}
	return checkRoomForTargets(w, b, len(webhooksOf(rules)))
}

func checkNotificationsSize(rules []NotificationRule) error {
	const maxEvents, maxID = 32, 255
	size := 0
	for _, n := range rules {
		if len(n.Events) == 0 || len(n.Events) > maxEvents || len(n.ID) > maxID {
			return invalid("A notification rule must have 1 to %d events, and an id of at most %d bytes.", maxEvents, maxID)
		}
		size += len(n.ID) + len(n.Prefix) + len(n.Suffix) + len(n.Element) + len(n.ARN) + len(strings.Join(n.Events, ""))
		for _, filter := range n.Filter {
			size += len(filter.Name) + len(filter.Value)
		}
	}
	if len(rules) > MaxNotifications || size > maxNotificationsSize {
		return invalid("There are %d notification rules with %d bytes; the limits are %d and %d.", len(rules), size, MaxNotifications, maxNotificationsSize)
	}
	return nil
}

func webhooksOf(rules []NotificationRule) (targets []string) {
	for _, rule := range rules {
		targets = append(targets, rule.Target)
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}

func setNotifications(w *writer, b *bucket, rules []NotificationRule) {
	if len(rules) == 0 {
		w.batch.Delete(idKey(notificationTable, b.ID))
	} else {
		put(w, idKey(notificationTable, b.ID), rules)
	}
	delete(w.notifications, b.ID)
	b.Webhooks = webhooksOf(rules)
	w.putBucket(b)
}

// dropNotifications removes the rules that name a webhook from all buckets but the spared ones. Without consent it
// refuses if there are any.
func dropNotifications(w *writer, webhook string, spared []string, consent bool) error {
	for row, value := range w.under(bucketTable) {
		b := &bucket{string(row[1:]), decode[bucketRow](w.reader, row, value)}
		if !slices.Contains(b.Webhooks, webhook) || slices.Contains(spared, b.name) {
			continue
		}
		if !consent && len(spared) > 0 {
			return s3error.New(s3error.InvalidBucketState, "Bucket %q would lose its notification rules for webhook %q, like any other that is left out.", b.name, webhook)
		}
		if !consent {
			return s3error.New(s3error.InvalidBucketState, "The notification rules of bucket %q still name webhook %q.", b.name, webhook)
		}
		setNotifications(w, b, slices.DeleteFunc(w.notificationsOf(b), func(n NotificationRule) bool { return n.Target == webhook }))
	}
	return nil
}

func (r *reader) notificationsOf(b *bucket) []NotificationRule {
	if len(b.Webhooks) == 0 {
		return nil
	}
	return need[[]NotificationRule](r, idKey(notificationTable, b.ID))
}

// cachedNotifications decodes the rules of a bucket only once in an entry.
func (w *writer) cachedNotifications(b *bucket) []NotificationRule {
	rules, found := w.notifications[b.ID]
	if !found {
		if w.notifications == nil {
			w.notifications = map[BucketID][]NotificationRule{}
		}
		rules = w.notificationsOf(b)
		w.notifications[b.ID] = rules
	}
	return rules
}
