//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"weedd/daemon/s3/access/issuer/issuertest"
)

// withToken returns a script that runs another with the three variables of a pod or a workflow, and
// without a key. The role is a new key, whose name the script finds in BUCKET.
func withToken(name string, script func(*testing.T, *s3Cluster) string) func(*testing.T, *s3Cluster) string {
	return func(t *testing.T, c *s3Cluster) string {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(c.provider.Token(name, nil)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf(`BUCKET=%s; weedd() { %q "$@" --master %s; }
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
export BUCKET AWS_ENDPOINT_URL=$ONE AWS_ROLE_ARN=arn:aws:iam:::role/$BUCKET AWS_WEB_IDENTITY_TOKEN_FILE=%q
weedd s3 key add "$BUCKET" >key.sh
weedd s3 key trust "$BUCKET" --issuer %s --audience %s --subject "$BUCKET"
`, name, c.nodes[0].binary, c.nodes[0].master(), file, c.provider.URL, issuertest.Audience) + script(t, c)
	}
}

// goSDKs runs TestE2EGoSDKsWithAToken in a process of its own, since those SDKs read the variables of theirs. Amazon's
// makes its client of STS before it reads AWS_ENDPOINT_URL, so without AWS_ENDPOINT_URL_STS it sends the token to Amazon.
func goSDKs(t *testing.T, _ *s3Cluster) string {
	return fmt.Sprintf(`. ./key.sh; export ACCESS_KEY=$AWS_ACCESS_KEY_ID SECRET=$AWS_SECRET_ACCESS_KEY; unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
AWS_ENDPOINT_URL_STS=$ONE E2E_WITH_TOKEN=1 %q -test.v -test.run '^TestE2EGoSDKsWithAToken$' | tee /dev/stderr | grep -c '^--- PASS'`, must(os.Executable())(t))
}

func TestE2EGoSDKsWithAToken(t *testing.T) {
	if os.Getenv("E2E_WITH_TOKEN") == "" || os.Getenv("AWS_ENDPOINT_URL_STS") == "" {
		t.Skip("TestE2E runs it")
	}
	ctx, bucket, data := t.Context(), os.Getenv("BUCKET"), randomBytes(200_000)

	// This SDK has no default for the region, whoever signs.
	settings := must(config.LoadDefaultConfig(ctx, config.WithDefaultRegion("us-east-1")))(t)
	amazon := s3.NewFromConfig(settings)
	must(amazon.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket}))(t)
	must(amazon.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: new("amazon"), Body: bytes.NewReader(data)}))(t)
	if who := must(sts.NewFromConfig(settings).GetCallerIdentity(ctx, nil))(t); !strings.HasPrefix(*who.UserId, bucket+":") {
		t.Errorf("the caller is %s", *who.UserId)
	}

	// minio-go reads the role and the token, but not the endpoint. Without TLS it signs each chunk.
	connect := func(c *credentials.Credentials) *minio.Client {
		return must(minio.New(strings.TrimPrefix(os.Getenv("TWO"), "http://"), &minio.Options{Creds: c}))(t)
	}
	byToken := connect(credentials.NewIAM(os.Getenv("AWS_ENDPOINT_URL")))
	must(byToken.PutObject(ctx, bucket, "minio", bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{}))(t)
	wantBytes(t, "minio-go's object", must(amazon.GetObject(ctx, &s3.GetObjectInput{Bucket: &bucket, Key: new("minio")}))(t).Body, data)

	narrowed := connect(must(credentials.NewSTSAssumeRole(os.Getenv("ONE"), credentials.STSAssumeRoleOptions{
		AccessKey: os.Getenv("ACCESS_KEY"), SecretKey: os.Getenv("SECRET"),
		Policy: `{"Statement": [{"Effect": "Allow", "Action": ["s3:GetObject", "s3:GetBucketLocation"], "Resource": "*"}]}`,
	}))(t))
	wantBytes(t, "Amazon's object", must(narrowed.GetObject(ctx, bucket, "amazon", minio.GetObjectOptions{}))(t), data)
	if err := narrowed.RemoveObject(ctx, bucket, "amazon", minio.RemoveObjectOptions{}); minio.ToErrorResponse(err).Code != "AccessDenied" {
		t.Errorf("a session that may only read has deleted: %v", err)
	}
}
