package policy

import (
	"fmt"
	"strings"
	"testing"
)

func pasted(statements string) Document {
	return Document{Name: "p", Text: `{"Version": "2012-10-17", "Statement": [` + strings.ReplaceAll(statements, "@", arn) + `]}`}
}

func anyBucketName(string) error { return nil }

func TestWhatWeeddLacksHasNoEffectAndGetsAWarning(t *testing.T) {
	const reading = `{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "@b/*"}, `
	for statement, warning := range map[string]string{
		`{"Effect": "Allow", "Action": ["s3:ListAllMyBuckets", "s3:HeadBucket"], "Resource": "*"}`:                                            `"s3:HeadBucket"`,
		`{"Effect": "Allow", "Action": "ec2:CreateSnapshot", "Resource": "arn:aws:ec2:*:*:volume/*", "Condition": {"Odd": {"ec2:Owner": 1}}}`: `"ec2:CreateSnapshot"`,
		`{"Effect": "Deny", "NotAction": "s3:*", "NotResource": ["@b", "@b/*"]}`:                                                              "its NotAction leaves no action",
		`{"Effect": "Allow", "Action": ["admin:*"]}`:                                                                                          `"admin:*"`,
		`{"Effect": "Allow", "Action": ["kms:Decrypt", "s3:GetObject"], "Resource": ["arn:aws:kms:r:1:key/k", "@c/*"]}`:                       `"kms:Decrypt"`,
		`{"Effect": "Allow", "Action": ["s3:PutObjekt"], "Resource": "*"}`:                                                                    `"s3:PutObjekt"`,
		`{"Effect": "Allow", "Action": ["s3:PutObject"], "Resource": "arn:aws:sqs:::*"}`:                                                      "none of its resources",
		`{"Effect": "Deny", "Action": ["s3:PutBucketLogging", "iam:*"], "Resource": "*"}`:                                                     `"s3:PutBucketLogging", "iam:*"`,
		`{"Effect": "Deny", "Action": ["s3:*Replication*", "s3:PutObject"], "Resource": "*"}`:                                                 `"s3:*Replication*"`,
		`{"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": "@b/*"}`:                                                "does not allow s3:ListBucket: that action needs a resource such as arn:aws:s3:::BUCKET.",
		`{"Effect": "Allow", "Action": ["s3:ListBucket", "s3:GetObject"], "Resource": "@b"}`:                                                  "",
	} {
		d := pasted(reading + statement)
		parsed, _, err := ParseOfKey(Newest, []Document{d})
		if err != nil || CheckDenials(d, anyBucketName) != nil {
			t.Errorf("%s: %v, %v", statement, err, CheckDenials(d, anyBucketName))
			continue
		}
		if got := fmt.Sprint(Warnings(d, anyBucketName)); !strings.Contains(got, warning) || warning == "" && got != "[]" {
			t.Errorf("%s: %s, want %s", statement, got, warning)
		}
		i := parsed.Evaluate(&Request{Action: PutObject, Bucket: "b", Key: "k"})
		if parsed.Evaluate(&Request{Action: GetObject, Bucket: "b", Key: "k"}) != 0 || i != NoStatement && !parsed.Statements[i].Deny {
			t.Errorf("%s changes what is allowed", statement)
		}
	}
}

func TestATypingErrorOpensNothing(t *testing.T) {
	for _, statement := range []string{
		`{"Effect": "Deny", "Action": "s3:DeleteObjekt", "Resource": "*"}`,
		`{"Effect": "Deny", "Action": ["s3:PutObject", "s3:Delte*"], "Resource": "*"}`,
		`{"Effect": "Deny", "Action": "s4:DeleteObject", "Resource": "*"}`,
		`{"Effect": "Deny", "Action": "DeleteObject", "Resource": "*"}`,
		`{"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "arn:aws:s4:::b/*"}`,
		`{"Effect": "Deny", "Action": "iam:*", "NotAction": "s3:GetObject", "Resource": "*"}`,
		`{"Effect": "Deny", "Action": 7, "Resource": "*"}`,
		`{"Effect": "deny", "Action": "s3:DeleteObjekt", "Resource": "*"}`,
		`{"Effect": "Allow", "NotAction": "s3:DeleteObjekt", "Resource": "*"}`,
		`{"Effect": "Allow", "Action": "s3:*", "NotResource": "arn:aws:s4:::secret/*"}`,
	} {
		if _, _, err := ParseOfKey(Newest, []Document{pasted(statement)}); err == nil {
			t.Errorf("%s is accepted", statement)
		}
	}
}

func TestOnlyAKeyOfProtocolVersion6MayNameWhatWeeddLacks(t *testing.T) {
	const lacking = `"Effect": "Allow", "Action": ["s3:GetObject", "s3:HeadBucket"], "Resource": "*"}`
	const laterKey = `"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*", "Condition": {"StringEquals": {"aws:userid": "ann"}}}`
	_, _, ofOldKey := ParseOfKey(5, []Document{pasted("{" + lacking)})
	_, ofBucket := Parse("b", pasted(`{"Principal": "*", `+lacking).Text)
	_, ofOldBucket := ParseAs(5, "b", pasted(`{"Principal": "*", `+laterKey).Text)
	_, ofSession := ParseSession(pasted("{" + laterKey).Text)
	if ofOldKey == nil || ofBucket == nil || ofOldBucket == nil || ofSession == nil {
		t.Error(ofOldKey, ofBucket, ofOldBucket, ofSession)
	}
}
