package backupcmd

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"weedd/daemon/backup"
	"weedd/daemon/backup/bucket"
	"weedd/daemon/cli/command"
	"weedd/volume/base/textfile"
)

var (
	// addressPattern matches what is meant as an address, also in the spellings of other programs.
	addressPattern = regexp.MustCompile(`(?i)^([a-z0-9+]+://|(s3|https?):)`)
	// amazonPattern matches a host of Amazon that begins with the name of a bucket.
	amazonPattern = regexp.MustCompile(`^(.+)\.(s3(?:[.-].+)?\.amazonaws\.com)$`)
)

// parseAddress reads https://HOST/BUCKET/PREFIX. Its errors repeat nothing that may be a secret.
func parseAddress(address string) (bucket.Options, error) {
	const spelling = "a bucket with backups is written as https://HOST/BUCKET or https://HOST/BUCKET/PREFIX"
	u, err := url.Parse(address)
	switch {
	case strings.ContainsAny(address, "@?#"):
		return bucket.Options{}, errors.New(spelling + ", without @, ? or #; credentials come from --credentials FILE or from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	case backup.IsURL(address):
		return bucket.Options{}, fmt.Errorf("s3:// names what to restore, as in weedd restore DIR s3://photos, and never where a backup is; "+
			"for that, write https://HOST/%s, where HOST serves S3, such as s3.eu-central-1.amazonaws.com", strings.TrimPrefix(address, "s3://"))
	case err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https":
		return bucket.Options{}, errors.New(spelling)
	}
	if m := amazonPattern.FindStringSubmatch(u.Host); m != nil {
		return bucket.Options{}, fmt.Errorf("the bucket comes after the host: write %s://%s/%s%s", u.Scheme, m[2], m[1], u.EscapedPath())
	}
	path := strings.Trim(u.Path, "/")
	if !fs.ValidPath(path) || path == "." {
		return bucket.Options{}, errors.New(spelling)
	}
	name, prefix, _ := strings.Cut(path, "/")
	return bucket.Options{Name: address, Endpoint: u.Scheme + "://" + u.Host, Bucket: name, Prefix: prefix}, nil
}

// bucketOptions adds to an address what the clients of Amazon take from the environment.
func bucketOptions(env command.Env, address, credentialsFile string) (bucket.Options, error) {
	o, err := parseAddress(address)
	if err != nil {
		return o, err
	}
	profile, err := findProfile(env, credentialsFile)
	if err != nil {
		return o, err
	}
	o.AccessKey, o.SecretKey, o.SessionToken = profile[accessKey], profile[secretKey], profile[sessionToken]
	o.Region = cmp.Or(env.Getenv("AWS_REGION"), env.Getenv("AWS_DEFAULT_REGION"), profile["region"])
	o.VirtualHost = profile["addressing_style"] == "virtual"
	o.Dial, o.Local, o.Spool = env.Dial, env.FS, spoolOf(env)
	if path := env.Getenv("AWS_CA_BUNDLE"); path != "" {
		pem, err := os.ReadFile(path)
		if err != nil {
			return o, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		o.RootCAs = x509.NewCertPool()
		if !o.RootCAs.AppendCertsFromPEM(textfile.Normalize(pem)) {
			return o, fmt.Errorf("AWS_CA_BUNDLE: %s has no certificate in PEM", path)
		}
	}
	return o, nil
}

// The credentials in a profile. In upper case they are the names of variables.
const (
	accessKey    = "aws_access_key_id"
	secretKey    = "aws_secret_access_key"
	sessionToken = "aws_session_token"
)

// findProfile returns settings with credentials: from the file of --credentials, or else from the variables,
// or else from the shared file of Amazon's clients. It asks no service of a cloud, and runs no program.
func findProfile(env command.Env, file string) (map[string]string, error) {
	profile := map[string]string{}
	for _, name := range []string{accessKey, secretKey, sessionToken} {
		profile[name] = strings.TrimSpace(env.Getenv(strings.ToUpper(name)))
	}
	switch {
	case file != "":
	case profile[accessKey] != "" && profile[secretKey] != "":
		return profile, nil
	case profile[accessKey] != "" || profile[secretKey] != "":
		return nil, errors.New("set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither")
	default:
		file = cmp.Or(env.Getenv("AWS_SHARED_CREDENTIALS_FILE"), filepath.Join("/", env.Getenv("HOME"), ".aws/credentials"))
	}
	text, err := command.ReadSecret(file)
	if err != nil {
		return nil, fmt.Errorf("the bucket needs credentials, from --credentials FILE or from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: %w", err)
	}
	name := cmp.Or(env.Getenv("AWS_PROFILE"), "default")
	profile = readProfile(text, name)
	if profile[accessKey] == "" || profile[secretKey] == "" {
		return nil, fmt.Errorf("%s needs a line [%s], and below it %s = KEY and %s = SECRET; AWS_PROFILE selects another profile", file, name, accessKey, secretKey)
	}
	return profile, nil
}

// readProfile returns the settings of one section of a credentials file. A value is the rest of its line,
// because a secret may have any punctuation.
func readProfile(text, name string) map[string]string {
	settings, section := map[string]string{}, ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		key, value, _ := strings.Cut(line, "=")
		if strings.HasPrefix(line, "[") {
			section, _, _ = strings.Cut(line[1:], "]")
		} else if section == name {
			settings[strings.ToLower(strings.TrimSpace(key))] = strings.TrimSpace(value)
		}
	}
	return settings
}
