package config

import (
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"weedd/daemon/s3/upkeep/declaration"
	"weedd/volume/base/textfile"
)

// The settings of the declared key of S3. secretVariable has no setting in the file, because that is
// often readable by everybody.
const (
	accessKeyKey   = "s3.access_key"
	secretFileKey  = "s3.secret_key_file"
	secretVariable = "WEEDD_S3_SECRET_KEY"
)

// minioKey has the variables for the root user of MinIO's and Bitnami's images. Both also exist with fileSuffix.
type minioKey struct{ user, password string }

var (
	minioRoot  = minioKey{"MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"}
	minioOlder = minioKey{"MINIO_ACCESS_KEY", "MINIO_SECRET_KEY"}
)

const (
	minioBuckets = "MINIO_DEFAULT_BUCKETS"
	minioOrigins = "MINIO_API_CORS_ALLOW_ORIGIN"
	fileSuffix   = "_FILE"
)

// containerSecrets is where docker and podman put secrets.
const containerSecrets = "/run/secrets"

// A Secret is text that is never printed.
type Secret string

const hidden = "(hidden)"

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { fmt.Fprint(f, hidden) }

// LogValue implements slog.LogValuer.
func (Secret) LogValue() slog.Value { return slog.StringValue(hidden) }

// MarshalText implements encoding.TextMarshaler.
func (Secret) MarshalText() ([]byte, error) { return []byte(hidden), nil }

// ReadSecret returns the secret of AccessKey.
func (s S3) ReadSecret() (string, error) {
	if s.SecretKey != "" {
		return string(s.SecretKey), nil
	}
	return textfile.ReadSecret(s.SecretKeyFile)
}

// DeclaresKey reports whether env gives an access key, by weedd's variable or by MinIO's, or a declaration.
func DeclaresKey(env []string) bool {
	in := input{Env: env}
	return in.isAnySet(in.variable(accessKeyKey), in.variable(declarationKey), minioRoot.user, minioOlder.user)
}

// VariableWithoutKey returns a variable of env that is of no use without an access key, even an empty one; "" if there is none.
func VariableWithoutKey(env []string) string {
	needKey := []string{"WEEDD_S3_ACCESS_KEY", secretVariable, minioRoot.user, minioRoot.password, minioOlder.user, minioOlder.password, minioBuckets, "MINIO_CONFIG_ENV"}
	for _, pair := range env {
		if name, _, _ := strings.Cut(pair, "="); slices.Contains(needKey, strings.TrimSuffix(name, fileSuffix)) {
			return name
		}
	}
	return ""
}

// SetsS3 reports whether env turns S3 on by a key of its section.
func SetsS3(env []string) bool {
	in := input{Env: env}
	isOfS3 := func(pair string) bool { return strings.HasPrefix(pair, envPrefix+"S3_") }
	return slices.ContainsFunc(env, isOfS3) && in.text(in.variable("s3.http")) != "0"
}

// isAnySet reports whether one of the variables has a value, by itself or with fileSuffix.
func (in *input) isAnySet(variables ...string) bool {
	return slices.ContainsFunc(variables, func(name string) bool { return in.text(name)+in.text(name+fileSuffix) != "" })
}

// minioKey returns the variables of MinIO that count. The older pair does only if no other variable gives a part of a key,
// since applications use these names for their own keys.
func (in *input) minioKey() minioKey {
	if in.OlderMinIO && !in.isAnySet(minioRoot.user, minioRoot.password, "WEEDD_S3_ACCESS_KEY", secretVariable) && in.isAnySet(minioOlder.user, minioOlder.password) {
		return minioOlder
	}
	return minioRoot
}

// text returns the value of a variable, "" if it is not set. Files of variables may have CRLF.
func (in *input) text(variable string) string {
	return strings.TrimRight(Getenv(in.Env, variable), "\r\n")
}

// readDeclaration reads the variables for S3's declared key and buckets that are not named after a key of
// the file: secretVariable, and those of MinIO. weedd's own variables come before MinIO's.
func (in *input) readDeclaration() {
	if secret := in.text(secretVariable); secret != "" {
		in.secret, in.aliases[secretVariable] = Secret(secret), secretVariable
	}
	if !in.MinIO {
		return
	}
	if in.text(in.variable(accessKeyKey)) == "" {
		in.readMinIOUser()
	}
	if in.secret == "" && in.text(in.variable(secretFileKey)) == "" {
		in.readMinIOPassword()
	}
	if list := in.text(minioBuckets); list != "" && in.text(in.variable("s3.buckets")) == "" {
		in.setBy(minioBuckets, "s3.buckets", splitWords(cleanText(list)))
	}
}

func (in *input) readMinIOUser() {
	minioUser := in.minioKey().user
	fileVariable := minioUser + fileSuffix
	if path := in.secretPath(fileVariable); path != "" {
		user, err := textfile.ReadSecret(path)
		if err != nil {
			in.complaints = append(in.complaints, Complaint{fileVariable, accessKeyKey, err.Error(), 0})
		}
		in.setBy(fileVariable, accessKeyKey, user)
	} else if user := in.text(minioUser); user != "" {
		in.setBy(minioUser, accessKeyKey, user)
	}
}

func (in *input) readMinIOPassword() {
	minioPassword := in.minioKey().password
	fileVariable := minioPassword + fileSuffix
	if path := in.secretPath(fileVariable); path != "" {
		in.setBy(fileVariable, secretFileKey, path)
	} else if secret := in.text(minioPassword); secret != "" {
		in.secret, in.aliases[secretVariable] = Secret(secret), minioPassword
	}
}

// secretPath returns the file that a variable names. A bare name is that of a container's secret.
func (in *input) secretPath(variable string) string {
	path := in.text(variable)
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(containerSecrets, path)
}

// setBy sets a key from a variable that is not the key's own, and remembers the variable for messages.
func (in *input) setBy(variable, key string, value any) {
	in.env[key], in.aliases[key] = value, variable
}

// completeDeclaration checks that the access key has exactly one secret.
func (in *input) completeDeclaration(cfg *Config) {
	s3 := &cfg.S3
	if list := in.text(minioOrigins); list != "" && len(s3.CORSOrigins) == 0 {
		s3.MinIOOrigins, in.aliases[minioOrigins] = splitWords(cleanText(list)), minioOrigins
	}
	s3.Ignored = in.ignoredVariables()
	s3.SecretKey = in.secret
	if in.secret != "" {
		if in.text(in.variable(secretFileKey)) != "" {
			in.add(Complaint{Key: secretFileKey, Text: "contradicts " + secretVariable + "; remove one of them"})
		}
		s3.SecretKeyFile = ""
		delete(in.origins, secretFileKey)
	}
	switch hasSecret := s3.SecretKey != "" || s3.SecretKeyFile != ""; {
	case s3.AccessKey != "" && !hasSecret:
		in.add(Complaint{Key: accessKeyKey, Text: "has no secret, and there is no default; set " + in.secretSettings()})
	case s3.AccessKey == "" && hasSecret && !in.bad[accessKeyKey]:
		in.add(Complaint{Key: accessKeyKey, Text: "missing, but a secret is given; set it, or the variable " + in.variable(accessKeyKey)})
	case s3.SecretKey != "":
		if _, err := declaration.NewKey("any", string(s3.SecretKey)); err != nil {
			in.complaints = append(in.complaints, Complaint{in.aliases[secretVariable], "", err.Error(), 0})
		}
	}
	in.checkSecretPath(s3.SecretKeyFile)
}

// checkSecretPath complains of a missing file whose path may be the secret itself, without repeating it.
func (in *input) checkSecretPath(path string) {
	if path == "" || filepath.IsAbs(path) && !inlineSecret.MatchString("x"+path[1:]) { // base64 may begin with a slash
		return
	}
	if _, err := in.Stat(path); err != nil {
		in.add(Complaint{Key: secretFileKey, Text: "names no file; put the secret in a file, and give the file's absolute path"})
		in.bad[secretFileKey] = true
	}
}

// secretSettings names the ways to give the secret: MinIO's variables if the access key came from one of
// them, and else weedd's settings.
func (in *input) secretSettings() string {
	if in.aliases[accessKeyKey] != "" {
		minioPassword := in.minioKey().password
		return minioPassword + " or " + minioPassword + fileSuffix
	}
	return secretFileKey + ", or the variable " + secretVariable
}

// ignoredVariables returns the names of MinIO's variables that are set and have no effect.
func (in *input) ignoredVariables() (ignored []string) {
	used := slices.Collect(maps.Values(in.aliases))
	for _, pair := range in.Env {
		name, value, _ := strings.Cut(pair, "=")
		if strings.HasPrefix(name, "MINIO_") && value != "" && !slices.Contains(used, name) {
			ignored = append(ignored, name)
		}
	}
	return ignored
}

// declaration checks the declared buckets and the name of the declared key. completeDeclaration checks the
// secret.
func (c *check) declaration() {
	if _, err := declaration.ParseBuckets(c.S3.Buckets); err != nil {
		c.complain("s3.buckets", "%v", err)
	}
	if c.S3.AccessKey == "" && c.S3.Admin {
		c.complain("s3.admin", "is about the key of s3.access_key, and there is none; in %s, write admin = true below each admin key", declarationKey)
	}
	if c.S3.AccessKey == "" {
		return
	}
	if _, err := declaration.NewKey(c.S3.AccessKey, "any"); err != nil {
		c.complain(accessKeyKey, "%v", err)
	}
}
