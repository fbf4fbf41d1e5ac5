package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
	"weedd/volume"
)

func (l *lab) givePolicy(keyName string, statements ...string) {
	l.t.Helper()
	text := `{"Version": "2012-10-17", "Statement": [` + strings.Join(statements, ", ") + `]}`
	l.command(metadata.Command{PutKeyPolicy: &metadata.PutKeyPolicy{Key: keyName, Policy: metadata.KeyPolicy{Name: "p", Text: text}}})
}

// Rule N14.
func TestThePolicyOfAKeyDecidesEveryOperation(t *testing.T) {
	t.Parallel()
	for _, try := range allTrials(t) {
		owner := scene{right: rights.Own, acl: rights.PublicReadWrite, policy: []string{"Allow * *"}}
		owner.build(t)
		owner.givePolicy("bob", `{"Effect": "Allow", "Action": "*", "Resource": "*"}`, fmt.Sprintf(`{"Effect": "Deny", "Action": "s3:%s", "Resource": "*"}`, try.action+"*"))
		for _, c := range []client{owner.bob, owner.bob.assume(sessionPolicy("Allow * *"))} {
			if status := owner.send(c, try); status != http.StatusForbidden {
				t.Errorf("%s gets %d despite a denial", try.name, status)
			}
		}

		byRight, byPolicy := scene{right: rights.Own}, scene{}
		byRight.build(t)
		byPolicy.build(t)
		byPolicy.givePolicy("bob", `{"Effect": "Allow", "Action": ["s3:*"], "Resource": ["arn:aws:s3:::*"]}`)
		if got, want := byPolicy.send(byPolicy.bob, try), byRight.send(byRight.bob, try); got != want {
			t.Errorf("%s gets %d by a policy, and %d by a right", try.name, got, want)
		}
	}
}

func TestPoliciesFromAmazonAndMinIOMeanTheSame(t *testing.T) {
	t.Parallel()
	requests := []string{"GET /bucket/home/bob/k", "PUT /bucket/home/bob/k", "GET /bucket/home/ann/k", "PUT /bucket/home/ann/k",
		"GET /bucket?prefix=home/bob/", "GET /bucket?prefix=home/ann/", "GET /bucket?delimiter=/", "GET /bucket?location"}
	for want, statements := range map[string][]string{
		"y-y----y": {`{"Effect": "Allow", "Action": ["s3:GetBucketLocation", "s3:GetObject"], "Resource": ["arn:aws:s3:::*"]}`}, // readonly
		"-y-y----": {`{"Effect": "Allow", "Action": ["s3:PutObject"], "Resource": ["arn:aws:s3:::*"]}`},                         // writeonly
		"yy--y-yy": { // a home folder
			`{"Effect": "Allow", "Resource": "*", "Action": ["s3:GetAccountPublicAccessBlock", "s3:GetBucketLocation", "s3:ListAccessPoints", "s3:ListAllMyBuckets"]}`,
			`{"Effect": "Allow", "Resource": "arn:aws:s3:::bucket", "Action": "s3:ListBucket", "Condition": {"StringLike": {"s3:prefix": ["", "home/", "home/${aws:username}/*"]}}}`,
			`{"Effect": "Allow", "Resource": ["arn:aws:s3:::bucket/home/${aws:username}", "arn:aws:s3:::bucket/home/${aws:username}/*"], "Action": "s3:*"}`,
		},
	} {
		l, got := newLab(t), ""
		l.ann.send("PUT /bucket/home/ann/k", "").is(200)
		l.ann.send("PUT /bucket/home/bob/k", "").is(200)
		l.givePolicy("bob", statements...)
		for _, request := range requests {
			got += map[int]string{200: "y", 403: "-"}[l.bob.send(request, "").Code]
		}
		if got != want {
			t.Errorf("%s\ngot %s, want %s", statements, got, want)
		}
		if isListed := strings.Contains(l.bob.send("GET /", "").is(200).Body.String(), "<Name>bucket<"); isListed != strings.HasSuffix(want, "y") {
			t.Errorf("%s\nthe bucket is listed: %v", statements, isListed)
		}
	}
}

func TestTheConsoleLearnsWhoMayCreateNoBucket(t *testing.T) {
	t.Parallel()
	const listing, element = "GET /?x-weedd-public-by", "<MayNotCreate>true</MayNotCreate>"
	l := newLab(t)
	l.bob.send(listing, "").is(200).lacks(element)
	l.command(metadata.Command{PutKey: &metadata.PutKey{Key: metadata.Key{Name: "bob"}, Replace: true}})
	l.bob.send(listing, "").is(200, element)
	l.bob.send("GET /", "").is(200).lacks(element)
	l.givePolicy("bob", `{"Effect": "Allow", "Action": "s3:Get*", "Resource": "*"}, {"Effect": "Deny", "Action": "s3:CreateBucket", "Resource": "arn:aws:s3:::a*"}`)
	l.bob.send(listing, "").is(200, element)
	l.givePolicy("bob", `{"Effect": "Allow", "Action": "s3:Create*", "Resource": "arn:aws:s3:::bob-*"}`)
	l.bob.send(listing, "").is(200).lacks(element)
}

func TestAllThatTheConsoleOffersWorksInAFolder(t *testing.T) {
	const folder = `{%s"Effect": "Allow", "Action": ["s3:GetBucketLocation", "s3:GetBucketVersioning"], "Resource": "arn:aws:s3:::bucket"},
		{%[1]s"Effect": "Allow", "Action": "s3:ListBucket*", "Resource": "arn:aws:s3:::bucket", "Condition": {"StringLike": {"s3:prefix": "%[2]s/*"}}},
		{%[1]s"Effect": "Allow", "Resource": "arn:aws:s3:::bucket/%[2]s/*",
			"Action": ["s3:GetObject*", "s3:PutObject", "s3:PutObject*Tagging", "s3:DeleteObject*", "s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"]}`
	for name, give := range map[string]func(*rewindLab){
		"by the key's policy": func(l *rewindLab) { l.givePolicy("bob", fmt.Sprintf(folder, "", "${aws:username}")) },
		"by the bucket's policy": func(l *rewindLab) {
			l.ann.send("PUT /bucket?policy", `{"Statement": [`+fmt.Sprintf(folder, `"Principal": {"AWS": "bob"}, `, "bob")+`]}`).is(204)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inRewindLab(t, func(t *testing.T, l *rewindLab) {
				give(l)
				l.put("ann/k", "secret")
				l.bob.send("GET /?x-weedd-public-by", "").is(200, "<Name>bucket</Name>", "<Folder>bob/</Folder>")
				l.bob.send("GET /", "").is(200).lacks("Folder")
				l.bob.send("HEAD /bucket?x-weedd-folder=bob/", "").is(200).has("X-Weedd-Objects: 1")
				l.bob.send("GET /bucket?versioning", "").is(200)
				l.bob.send("PUT /bucket/bob/new/", "", "If-None-Match: *").is(200)
				old := l.bob.send("PUT /bucket/bob/k", "old", "X-Amz-Tagging: a=b").is(200).Header().Get("X-Amz-Version-Id")
				at := mark()
				l.bob.send("PUT /bucket/bob/k", "new").is(200)
				l.bob.send("PUT /bucket/bob/k?tagging", tagging).is(200)
				l.bob.send("POST /bucket/bob/large?uploads", "").is(200)
				for _, query := range []string{"list-type=2&delimiter=/&", "versions&", "uploads&", "weedd-archive&", "weedd-rewind&at=2000-01-01T00:00:00Z&"} {
					l.bob.send("GET /bucket?"+query+"prefix=bob/", "").is(200).lacks("secret")
					l.bob.send("GET /bucket?"+query+"prefix=ann/", "").fails(s3error.AccessDenied)
					l.bob.send("GET /bucket?"+query+"prefix=", "").fails(s3error.AccessDenied)
				}
				l.bob.rewind("POST", at+"&prefix=bob/").is(t, "bob/k replace")
				l.bob.send("GET /bucket/bob/k", "").is(200, "old").has("X-Amz-Tagging-Count: 1")
				l.bob.send("PUT /bucket/bob/renamed", "", "X-Amz-Copy-Source: bucket/bob/k?versionId="+old).is(200)
				l.bob.send("POST /bucket?delete", "<Delete><Object><Key>bob/k</Key></Object><Object><Key>bob/new/</Key></Object></Delete>").is(200).lacks("<Error>")
				l.bob.send("DELETE /bucket/bob/k?versionId="+old, "").is(204)

				l.bob.send("HEAD /bucket?x-weedd-folder=ann/", "").is(403)
				l.bob.send("PUT /bucket/bob/stolen", "", "X-Amz-Copy-Source: bucket/ann/k").fails(s3error.AccessDenied)
				l.bob.send("GET /bucket?weedd-archive&names=%5B%22ann/k%22%5D", "").fails(s3error.AccessDenied)
				l.bob.send("POST /bucket?weedd-rewind&at=2000-01-01T00:00:00Z&remove-newer=true&prefix=ann/", "").fails(s3error.AccessDenied)
			})
		})
	}
}

func TestIAMSaysWhyItRefusesANewPolicy(t *testing.T) {
	t.Parallel()
	const idle = `{"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::bucket"}`
	const document = `{"Version": "2012-10-17", "Statement": [` + idle + `]}`
	l := newLab(t)
	root := l.adminKey()
	put := func(text string) reply {
		return root.iam("PutUserPolicy", "UserName=bob", "PolicyName=p", "PolicyDocument="+text)
	}
	put("{\n\"Statement\": [],\n}").fails(s3error.MalformedPolicyDocument, "line 2 has a comma")
	l.bob.call("AssumeRole", "Policy={\n// all\n}").fails(s3error.MalformedPolicyDocument, "line 2 has a comment")
	put(document).fails(s3error.MalformedPolicyDocument, "a denial that no request can meet")
	l.givePolicy("bob", idle)
	put(document).is(200) // it is stored already
}

// onlyPages is the metadata at a master for which a list of all keys in one piece is too large.
type onlyPages struct{ metadata.Store }

func (s onlyPages) Ask(ctx context.Context, q metadata.Query) (metadata.Answer, error) {
	if q.ListKeys != nil && q.KeyPage.Limit == 0 {
		return metadata.Answer{}, volume.ErrTooLarge
	}
	q.KeyPage.Limit = min(q.KeyPage.Limit, 1)
	return s.Store.Ask(ctx, q)
}

func TestIAMAndSignInReadTheKeysInPages(t *testing.T) {
	t.Parallel()
	l, provider := newTrustingLab(t, func(o *Options) { o.Metadata = onlyPages{o.Metadata} })
	l.metadata.AddKey("a-first")
	root := l.adminKey()
	root.iam("ListUsers").is(200, "<UserName>a-first<", "<UserName>root<")
	root.iam("GetAccessKeyLastUsed", l.bob.accessKeyID()).is(200, "<UserName>bob<")
	l.sessionOf(l.exchange(provider.Token("ci", nil)).is(200)).send("GET /bucket", "").is(200)
}
