package s3import

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/data/seal"
	"weedd/daemon/s3/metadata"
	"weedd/daemon/s3/metadata/metatest"
	"weedd/daemon/s3/targets/s3client"
)

// answers are those of a source, by the query. One that begins with a status is a refusal with that code.
type answers map[string]string

func readSettings(t *testing.T, isMinIO bool, a answers) (*settings, error) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if origin := a["origin"]; r.Header.Get("Origin") != "" && origin != "" {
			w.Header().Set("Access-Control-Allow-Origin", origin)
		}
		answer, known := a[slices.Collect(maps.Keys(r.URL.Query()))[0]]
		if !known {
			answer = "404 NoSuchConfiguration"
		}
		first, code, _ := strings.Cut(answer, " ")
		if status, err := strconv.Atoi(first); err == nil {
			w.WriteHeader(status)
			answer = "<Error><Code>" + code + "</Code></Error>"
		}
		fmt.Fprint(w, answer)
	}))
	defer server.Close()
	o := s3client.Options{Endpoint: server.URL, Bucket: "photos"}
	source, err := OpenSource(o)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	s := &settings{Name: "photos", isMinIO: isMinIO}
	if a["active key"] != "" {
		s.ActiveKey = seal.KeyID{1}
	}
	if _, known := a["bucket"]; !known {
		a["bucket"] = `{"quota":0}`
	}
	return s, s.read(t.Context(), source, o)
}

// wantNotes checks that each note has the text at its place.
func wantNotes(t *testing.T, s *settings, want ...string) {
	t.Helper()
	if !slices.EqualFunc(s.notes, want, func(n Note, text string) bool { return strings.Contains(n.Topic+": "+n.Text, text) }) {
		t.Errorf("the notes are %+v, want %q", s.notes, want)
	}
}

func aclOf(grants ...string) string {
	document := "<AccessControlPolicy><AccessControlList><Grant><Grantee><ID>me</ID></Grantee><Permission>FULL_CONTROL</Permission></Grant>"
	for _, permission := range grants {
		document += "<Grant><Grantee><URI>http://acs.amazonaws.com/groups/global/AllUsers</URI></Grantee><Permission>" + permission + "</Permission></Grant>"
	}
	return document + "</AccessControlList></AccessControlPolicy>"
}

func TestEachSettingComesOrGetsANote(t *testing.T) {
	t.Parallel()
	const (
		listing   = "<ListBucketResult><Name>photos</Name></ListBucketResult>"
		enabled   = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
		encrypted = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>" +
			"</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
		locked = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>" +
			"<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Years>7</Years></DefaultRetention></Rule></ObjectLockConfiguration>"
	)
	for name, c := range map[string]struct {
		answers answers
		want    metadata.Bucket
		notes   []string
	}{
		"the ways to have none": {answers: answers{
			"versioning": "<VersioningConfiguration/>", "policy": "501 NotImplemented", "website": listing, "notification": listing, "cors": "",
			"ownershipControls": "<OwnershipControls><Rule><ObjectOwnership/></Rule></OwnershipControls>", "acl": aclOf(),
			"logging": "<BucketLoggingStatus><!--<LoggingEnabled>x</LoggingEnabled>--></BucketLoggingStatus>",
		}},
		"excluded prefixes": {
			answers{"versioning": strings.Replace(enabled, "</Status>", "</Status><ExcludeFolders>true</ExcludeFolders>", 1)},
			metadata.Bucket{Versioning: metadata.VersioningEnabled}, []string{"ExcludeFolders", "new ids"},
		},
		"a lock": {
			answers{"versioning": enabled, "object-lock": locked},
			metadata.Bucket{Versioning: metadata.VersioningEnabled, Lock: &metadata.BucketLock{Mode: "COMPLIANCE", Years: 7}}, []string{"before you remove the old server"},
		},
		"a lock whose default is too long": {
			answers{"object-lock": strings.Replace(locked, "7", "700", 1)},
			metadata.Bucket{Versioning: metadata.VersioningEnabled, Lock: &metadata.BucketLock{}}, []string{"default retention does not", "new ids"},
		},
		"a public ACL":      {answers{"acl": aclOf("READ")}, metadata.Bucket{ACL: rights.PublicRead}, nil},
		"an ACL for writes": {answers{"acl": aclOf("READ", "WRITE")}, metadata.Bucket{}, []string{"bucket set photos --acl public-read-write"}},
		"an odd ACL":        {answers{"acl": aclOf("READ_ACP")}, metadata.Bucket{}, []string{"ACL: This setting does not come"}},
		"a hidden block": {
			answers{"acl": aclOf("READ"), "publicAccessBlock": "403 AccessDenied"}, metadata.Bucket{}, []string{"refuses to show", "restricts access"},
		},
		"tags": {
			answers{"tagging": "<Tagging><TagSet><Tag><Key>b</Key><Value>2</Value></Tag><Tag><Key>a</Key><Value>1</Value></Tag></TagSet></Tagging>"},
			metadata.Bucket{Tags: []metadata.Pair{{Name: "a", Value: "1"}, {Name: "b", Value: "2"}}}, nil,
		},
		"a site": {
			answers{"website": "<WebsiteConfiguration><IndexDocument><Suffix>i.html</Suffix></IndexDocument></WebsiteConfiguration>"},
			metadata.Bucket{Website: metadata.Website{Index: "i.html"}}, []string{"no policy comes"},
		},
		"encryption":        {answers{"encryption": encrypted, "active key": "yes"}, metadata.Bucket{Encryption: metadata.BucketEncryption{Algorithm: "AES256"}}, nil},
		"encryption is off": {answers{"encryption": encrypted}, metadata.Bucket{}, []string{"unencrypted"}},
		"a KMS": {
			answers{"encryption": strings.Replace(encrypted, "AES256", "aws:kms", 1), "active key": "yes"},
			metadata.Bucket{Encryption: metadata.BucketEncryption{Algorithm: "AES256"}}, nil,
		},
		"what never comes": {
			answers{
				"notification": "<NotificationConfiguration><QueueConfiguration><Queue>q</Queue></QueueConfiguration></NotificationConfiguration>",
				"replication":  "<ReplicationConfiguration><Role>r</Role></ReplicationConfiguration>",
				"uploads":      "<ListMultipartUploadsResult><Upload/><Upload/></ListMultipartUploadsResult>", "bucket": `{"quota":0,"size":4096}`,
			},
			metadata.Bucket{}, []string{"notifications:", "replication:", "not completed", "set photos --quota-bytes 4096B"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.answers["origin"] = "*" // MinIO's default
			s, err := readSettings(t, true, c.answers)
			if err != nil || !s.HasSettingsOf(&c.want) {
				t.Errorf("got %+v, %v; want %+v", s.Bucket, err, c.want)
			}
			wantNotes(t, s, c.notes...)
		})
	}
}

func TestABucketWhoseVersionsOrLocksAreHiddenIsRefused(t *testing.T) {
	t.Parallel()
	for _, query := range []string{"versioning", "object-lock"} {
		for _, answer := range []string{"403 AccessDenied", "404 NoSuchBucket", "<html>a proxy</html>"} {
			if _, err := readSettings(t, false, answers{query: answer}); err == nil {
				t.Errorf("%s: %s is accepted", query, answer)
			}
		}
	}
}

func TestALifecycleRuleComesWhollyOrNotAtAll(t *testing.T) {
	t.Parallel()
	document := "<LifecycleConfiguration>"
	for _, rule := range []string{
		"<ID>all</ID>", "<Prefix>old/</Prefix>",
		"<ID>tier</ID><Filter/><Transition><Days>1</Days><StorageClass>COLD</StorageClass></Transition>",
		"<ID>odd</ID><Filter><Suffix>.tmp</Suffix></Filter>",
	} {
		document += "<Rule><Status>Enabled</Status><Expiration><Days>9</Days></Expiration>" + rule + "</Rule>"
	}
	s, err := readSettings(t, false, answers{"lifecycle": document + "</LifecycleConfiguration>"})
	var got []string
	for _, r := range s.Lifecycle {
		got = append(got, fmt.Sprintln(r.ID, r.Prefix, r.ExpireDays, r.WithoutFilter))
	}
	if want := []string{"all  9 false\n", "imported-2 old/ 9 false\n"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("the rules are %q, %v; want %q", got, err, want)
	}
	wantNotes(t, s, "<ID>tier</ID>", "<ID>odd</ID>", "rest until")
}

func TestARuleDoesNotComeIfMinIOPrefersOneThatKeepsMore(t *testing.T) {
	t.Parallel()
	rule := func(id, prefix string, kept, days int) string {
		age := ""
		if days > 0 {
			age = fmt.Sprintf("<NoncurrentDays>%d</NoncurrentDays>", days)
		}
		return fmt.Sprintf("<Rule><ID>%s</ID><Status>Enabled</Status><Filter><Prefix>%s</Prefix></Filter><NoncurrentVersionExpiration>"+
			"%s<NewerNoncurrentVersions>%d</NewerNoncurrentVersions></NoncurrentVersionExpiration></Rule>", id, prefix, age, kept)
	}
	for name, c := range map[string]struct {
		isMinIO     bool
		rules, want string
	}{
		"a wider one keeps fewer":    {true, rule("a", "x/", 5, 0) + rule("b", "", 1, 0), "a"},
		"a narrower one keeps fewer": {true, rule("a", "", 5, 0) + rule("b", "x/", 1, 0), "a"},
		"it keeps them shorter":      {true, rule("a", "x/", 1, 30) + rule("b", "", 1, 7), "a"},
		"the first does not come":    {true, rule("a", "x/", 200, 0) + rule("b", "", 1, 0), ""},
		"it keeps more":              {true, rule("a", "x/", 1, 0) + rule("b", "", 5, 0), "ab"},
		"other prefixes":             {true, rule("a", "x/", 5, 0) + rule("b", "y/", 1, 0), "ab"},
		"the first is disabled":      {true, strings.Replace(rule("a", "", 5, 0), "En", "Dis", 1) + rule("b", "", 1, 0), "ab"},
		"another store":              {false, rule("a", "x/", 5, 1) + rule("b", "", 1, 1), "ab"},
	} {
		s, err := readSettings(t, c.isMinIO, answers{"lifecycle": "<LifecycleConfiguration>" + c.rules + "</LifecycleConfiguration>"})
		got := ""
		for _, r := range s.Lifecycle {
			got += r.ID
		}
		isNoted := strings.Contains(fmt.Sprint(s.notes), `the earlier rule "a" keeps`)
		if err != nil || got != c.want || isNoted != (got != "ab") {
			t.Errorf("%s: the rules are %q, want %q; %v; notes %v", name, got, c.want, err, s.notes)
		}
	}
}

func TestAPolicyOfMinIOAdmitsNobodyNewWithoutANote(t *testing.T) {
	t.Parallel()
	const reads = `"Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/`
	s, err := readSettings(t, true, answers{"policy": `{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", ` + reads + `bob"},
		{"Effect": "Allow", ` + reads + `*", "Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}}]}`})
	if err != nil || !strings.Contains(s.Policy, `photos/bob/"`) {
		t.Fatalf("%s: %v", s.Policy, err)
	}
	wantNotes(t, s, "access.proxies", "only to anonymous")
}

func TestNoRightGrowsByABucketPolicy(t *testing.T) {
	t.Parallel()
	statement := func(effect, principal, action, key, more string) string {
		return fmt.Sprintf(`{"Effect": %q, "Principal": {"AWS": %q}, "Action": %q, "Resource": "arn:aws:s3:::photos/%s"%s}`, effect, principal, action, key, more)
	}
	const unknown = `, "Condition": {"StringEquals": {"aws:SourceVpc": "v"}}`
	public := statement("Allow", "*", "s3:Get*", "*", "")
	listing := strings.Replace(statement("Allow", "*", "s3:ListBucket", "", ""), "photos/", "photos", 1)
	requests := map[string]policy.Request{
		"cat": {Action: policy.GetObject, Key: "cat"}, "secret": {Action: policy.GetObject, Key: "secret"},
		"old-secret": {Action: policy.GetObjectVersion, Key: "secret"}, "put": {Action: policy.PutObject, Key: "cat", Principal: "alice"},
		"list": {Action: policy.ListBucket},
	}
	for name, c := range map[string]struct {
		isMinIO    bool
		statements []string
		allowed    string
		notes      []string
	}{
		"public":                 {false, nil, "cat old-secret secret", nil},
		"a denial":               {false, []string{statement("Deny", "*", "s3:GetObject", "secret", "")}, "cat old-secret", nil},
		"a denial of MinIO":      {true, []string{statement("Deny", "*", "s3:GetObject", "secret", "")}, "cat", []string{"attributes of a version", "only to anonymous"}},
		"a wide denial of MinIO": {true, []string{statement("Deny", "*", "s3:*", "*", ""), listing}, "list", []string{"only to anonymous"}},
		"a wide denial":          {false, []string{statement("Deny", "*", "s3:*", "*", ""), listing}, "list", nil},
		"a denial for a key":     {false, []string{statement("Deny", "alice", "s3:PutObject", "*", "")}, "cat old-secret secret", []string{"names alice"}},
		"an unknown allowance":   {false, []string{statement("Allow", "*", "s3:PutObject", "*", unknown)}, "cat old-secret secret", []string{"SourceVpc"}},
		"a namesake":             {false, []string{statement("Allow", "arn:aws:iam::1:user/alice", "s3:PutObject", "*", "")}, "cat old-secret secret", []string{"somebody else"}},
		"an unknown denial": {
			false, []string{statement("Deny", "*", "s3:GetObject", "secret", unknown)}, "", []string{"SourceVpc", "No statement that allows", "ACL public-read does not come"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			document := `{"Version": "2012-10-17", "Statement": [` + strings.Join(append(c.statements, public), ", ") + "]}"
			s, err := readSettings(t, c.isMinIO, answers{"policy": document, "acl": aclOf("READ")})
			if err != nil {
				t.Fatal(err)
			}
			var allowed []string
			parsed, _ := policy.Parse("photos", s.Policy) // nil without one
			for _, name := range slices.Sorted(maps.Keys(requests)) {
				r := requests[name]
				r.Bucket = "photos"
				if parsed == nil {
					break
				}
				if i := parsed.Evaluate(&r); i != policy.NoStatement && !parsed.Statements[i].Deny {
					allowed = append(allowed, name)
				}
			}
			if got := strings.Join(allowed, " "); got != c.allowed || c.notes == nil && s.Policy != document {
				t.Errorf("%s allows %q, want %q", s.Policy, got, c.allowed)
			}
			wantNotes(t, s, c.notes...)
		})
	}
}

func TestAPolicyOfMinIOLocksNoKeyOutAndGivesNoneMoreThanAVisitor(t *testing.T) {
	t.Parallel()
	statement := func(effect, principal, path, more string) string {
		return fmt.Sprintf(`{"Effect": %q, "Principal": {"AWS": [%q]}, "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::photos/%s"]%s}`, effect, principal, path, more)
	}
	const ownCondition = `, "Condition": {"Null": {"s3:ExistingObjectTag/a": ["true"]}}`
	public := statement("Allow", "*", "*", "")
	for name, c := range map[string]struct {
		isMinIO                   bool
		statements                []string
		visitor, stranger, reader string // what each may read
		staysAsItIs               bool
	}{
		"public":             {true, []string{public}, "cat secret", "cat secret", "cat secret", true},
		"a denial":           {true, []string{public, statement("Deny", "*", "secret", "")}, "cat", "", "cat secret", false},
		"a denial by name":   {true, []string{public, statement("Deny", "reader", "secret", "")}, "cat secret", "", "cat secret", false},
		"another condition":  {true, []string{public, statement("Deny", "*", "secret", ownCondition)}, "cat", "", "cat secret", false},
		"one that is unmet":  {true, []string{public, statement("Deny", "*", "secret", strings.Replace(ownCondition, "true", "false", 1))}, "cat secret", "", "cat secret", false},
		"the same condition": {true, []string{public, statement("Deny", "*", "secret", strings.Replace(ownCondition, "s3:ExistingObjectTag/a", "aws:userid", 1))}, "", "", "cat secret", false},
		"only for names":     {true, []string{statement("Allow", "*", "*", `, "Condition": {"StringLike": {"aws:username": ["s*"]}}`)}, "", "", "cat secret", false},
		"another source":     {false, []string{public, statement("Deny", "*", "secret", "")}, "cat", "cat", "cat", true},
	} {
		t.Run(name, func(t *testing.T) {
			document := `{"Version": "2012-10-17", "Statement": [` + strings.Join(c.statements, ", ") + "]}"
			s, err := readSettings(t, c.isMinIO, answers{"policy": document})
			if err != nil || (s.Policy == document) != c.staysAsItIs {
				t.Fatalf("%s: %v", s.Policy, err)
			}
			store, admin, photos := metatest.New(), metadata.Caller{Admin: true}, metadata.BucketRef{Name: "photos"}
			for _, command := range []metadata.Command{
				{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "stranger", AccessKey: "stranger", Secret: "made-up"}}},
				{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "reader", AccessKey: "reader", Secret: "made-up", AllBuckets: rights.Read}}},
				{Bucket: photos, CreateBucket: &metadata.CreateBucket{}},
				{Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Policy: &s.Policy}},
			} {
				command.Caller = admin
				if _, err := store.Do(t.Context(), command); err != nil {
					t.Fatal(err)
				}
			}
			for who, want := range map[string]string{"": c.visitor, "stranger": c.stranger, "reader": c.reader} {
				var readable []string
				for _, key := range []string{"cat", "secret"} {
					answer, err := store.Ask(t.Context(), metadata.Query{Caller: admin, Bucket: photos, Explain: &metadata.Explain{KeyName: who, Action: policy.GetObject, Key: key}})
					if err != nil {
						t.Fatal(err)
					}
					if answer.Explanation.Allowed {
						readable = append(readable, key)
					}
				}
				if got := strings.Join(readable, " "); got != want {
					t.Errorf("%q may read %q, want %q: %s", who, got, want, s.Policy)
				}
			}
		})
	}
}

func allowEverybody(actions, more string) string {
	return `{"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": [` + actions + `], "Resource": ["arn:aws:s3:::photos", "arn:aws:s3:::photos/*"]` + more + `}`
}

func documentOf(statements ...string) string {
	return `{"Version": "2012-10-17", "Statement": [` + strings.Join(statements, ", ") + "]}"
}

func TestNoActionOfAPolicyOfMinIOGivesAKeyMoreThanAVisitor(t *testing.T) {
	t.Parallel()
	for _, pattern := range append(slices.Collect(maps.Keys(policy.Actions)), "s3:*", "s3:Get*", "s3:Put*", "s3:*Policy") {
		s, err := readSettings(t, true, answers{"policy": documentOf(allowEverybody(strconv.Quote(string(pattern)), ""))})
		if err != nil {
			t.Fatal(err)
		}
		store, admin, photos := metatest.New(), metadata.Caller{Admin: true}, metadata.BucketRef{Name: "photos"}
		for _, command := range []metadata.Command{
			{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "stranger", AccessKey: "stranger", Secret: "made-up"}}},
			{Bucket: photos, CreateBucket: &metadata.CreateBucket{}},
			{Bucket: photos, UpdateBucket: &metadata.UpdateBucket{Policy: &s.Policy}},
		} {
			command.Caller = admin
			if _, err := store.Do(t.Context(), command); err != nil {
				t.Fatal(err)
			}
		}
		may := func(who string, action policy.Action) bool {
			question := metadata.Explain{KeyName: who, Action: action}
			if action.OnObject() {
				question.Key = "cat"
			}
			answer, err := store.Ask(t.Context(), metadata.Query{Caller: admin, Bucket: photos, Explain: &question})
			if err != nil {
				t.Fatal(action, err)
			}
			return answer.Explanation.Allowed
		}
		for _, action := range []policy.Action{policy.PutObjectRetention, policy.PutBucketPublicAccessBlock, policy.PutBucketWebsite, policy.PutBucketCORS} {
			if may("", action) {
				t.Errorf("%s gives %s to visitors, which MinIO does not", pattern, action)
			}
		}
		if pattern == "s3:*" && !may("", policy.PutObject) {
			t.Errorf("visitors cannot upload: %s", s.Policy)
		}
		for action := range policy.Actions {
			if !action.NeedsNoBucket() && may("stranger", action) && !may("", action) {
				t.Errorf("%s gives %s only to keys", pattern, action)
			}
		}
	}
}

func TestWhatVisitorsLoseByAPolicyIsKnown(t *testing.T) {
	t.Parallel()
	const (
		enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
		unknown = `, "Condition": {"StringEquals": {"aws:SourceVpc": "v"}}`
	)
	reads := allowEverybody(`"s3:GetObject", "s3:ListBucket"`, "")
	for name, c := range map[string]struct {
		document, versioning string
		isLoss               bool
		toAdd                string
	}{
		"public":               {document: documentOf(reads)},
		"an unknown upload":    {document: documentOf(reads, allowEverybody(`"s3:PutObject"`, unknown)), isLoss: true},
		"an unknown denial":    {document: documentOf(reads, strings.Replace(allowEverybody(`"s3:GetObject"`, unknown), "Allow", "Deny", 1)), isLoss: true},
		"too long":             {document: documentOf(slices.Repeat([]string{reads}, 300)...), isLoss: true},
		"an allowance by name": {document: documentOf(strings.Replace(reads, `["*"]`, `["alice"]`, 1))},
		"versions":             {document: documentOf(reads), versioning: enabled, isLoss: true, toAdd: "s3:GetObjectVersion, s3:ListBucketVersions"},
		"versions are open":    {document: documentOf(allowEverybody(`"s3:GetObject*", "s3:List*"`, "")), versioning: enabled},
		"the policy":           {document: documentOf(allowEverybody(`"s3:*"`, "")), isLoss: true},
		"a denial of tags":     {document: documentOf(allowEverybody(`"s3:PutObject"`, ""), strings.Replace(allowEverybody(`"s3:PutObjectTagging"`, ""), "Allow", "Deny", 1)), isLoss: true},
	} {
		s, err := readSettings(t, true, answers{"policy": c.document, "versioning": c.versioning})
		_, advice, _ := strings.Cut(fmt.Sprint(s.notes), "If they need them, add ")
		toAdd, _, _ := strings.Cut(advice, " to the policy")
		if err != nil || (len(s.visitorLosses()) > 0) != c.isLoss || toAdd != c.toAdd || toAdd != "" && s.Policy != c.document {
			t.Errorf("%s: the losses are %q, with %v and the notes %v", name, s.visitorLosses(), err, s.notes)
		}
	}
}
