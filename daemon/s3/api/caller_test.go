package api

import (
	"crypto/md5"
	"strings"
	"testing"

	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/metadata"
)

func TestAPolicySeesTheReferer(t *testing.T) {
	l := newLab(t)
	const own = `{"aws:Referer": "https://shop.example.org/*"}`
	l.ann.send("PUT /bucket?policy", policyOf(`Allow GetObject /* "StringLike": `+own, `Deny PutObject /* "StringNotLike": `+own)).is(204)
	for header, status := range map[string]int{
		"Referer: https://shop.example.org/" + strings.Repeat("x", 2*maxReferer): 200,
		"Referer: https://other.example.org/":                                    403,
		"Referer: ":                                                              403,
		"Accept: */*":                                                            403,
	} {
		l.ann.send("PUT /bucket/k", "bytes", header).is(status)
		l.anonymous.send("GET /bucket/k", "", header).is(status)
	}
	l.ann.send("GET /bucket?policyStatus", "").is(200, "<IsPublic>true<")
}

func TestADenialOfPuttingTagsHoldsForAnEmptySet(t *testing.T) {
	l := newLab(t)
	l.ann.send("PUT /bucket/k", "", "X-Amz-Tagging: team=a").is(200)
	l.ann.send("PUT /bucket?policy", policyOf(`Deny PutObjectTagging /* "Null": {"s3:RequestObjectTag/team": true}`)).is(204)
	l.ann.send("PUT /bucket/k?tagging", "<Tagging><TagSet/></Tagging>").fails(s3error.AccessDenied)
	l.ann.send("DELETE /bucket/k?tagging", "").is(204)
}

func TestAPolicyFromWindowsIsRefusedForItsEncoding(t *testing.T) {
	l := newLab(t)
	for _, body := range []string{"\ufeff" + policyOf("Allow GetObject /*"), "\xff\xfe{\x00}\x00", "\xfe\xff\x00{\x00}", "{\x00}\x00"} {
		l.ann.send("PUT /bucket?policy", body).fails(s3error.MalformedPolicy, "UTF-8 without a byte order mark")
	}
}

func TestOnlyNewTagsAreRefusedForAControlCharacter(t *testing.T) {
	l := newLab(t)
	l.command(metadata.Command{Bucket: metadata.BucketRef{Name: "bucket"}, PutObject: &metadata.PutObject{Key: "old", Content: metadata.Content{MD5: md5.Sum(nil)}, Meta: metadata.Meta{Tags: []metadata.Pair{{Name: "a", Value: "\x01"}}}}})
	for _, tags := range []string{"a=%01", "a%00=b", "a=b%0Ac", "a=%7F", "a=%C2%85"} {
		l.ann.send("PUT /bucket/k", "", "X-Amz-Tagging: "+tags).fails(s3error.InvalidTag, "control character")
	}
	for _, line := range []string{"PUT /bucket?tagging", "PUT /bucket/old?tagging"} {
		l.ann.send(line, "<Tagging><TagSet><Tag><Key>a</Key><Value>&#10;</Value></Tag></TagSet></Tagging>").fails(s3error.InvalidTag, "control character")
	}
	l.ann.send("PUT /bucket/copy", "", "X-Amz-Copy-Source: bucket/old").is(200)
	l.ann.send("GET /bucket/copy?tagging", "").is(200, "<Key>a<")
}
