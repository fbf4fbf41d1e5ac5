package buckets

import (
	"encoding/xml"
	"strings"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// Encryption is the encryption configuration. After its deletion the store goes on encrypting the bucket's objects.
var Encryption = Setting{get: policy.GetEncryptionConfiguration, put: policy.PutEncryptionConfiguration, isLater: true,
	show: showEncryption, read: readEncryption, none: metadata.UpdateBucket{Encryption: &metadata.BucketEncryption{}}}

func showEncryption(b *metadata.Bucket) (*s3request.Document, error) {
	e := b.Encryption
	if e.IsZero() {
		return nil, s3error.New(s3error.ServerSideEncryptionConfigurationNotFoundError, "The bucket has no encryption configuration.").With("BucketName", b.Name)
	}
	d := s3request.NewDocument("ServerSideEncryptionConfiguration").Open("Rule")
	if e.Algorithm != "" {
		d.Open("ApplyServerSideEncryptionByDefault").Text("SSEAlgorithm", e.Algorithm).Close()
	}
	d.Bool("BucketKeyEnabled", e.BucketKey)
	if e.Blocked != "" {
		d.Open("BlockedEncryptionTypes").Text("EncryptionType", e.Blocked)
	}
	return d, nil
}

// readEncryption reads the document of PutBucketEncryption. The metadata checks its values.
func readEncryption(r *s3request.Request, b *metadata.Bucket) (change metadata.UpdateBucket, _ error) {
	var d struct {
		XMLName xml.Name `xml:"ServerSideEncryptionConfiguration"`
		Rule    []struct {
			Algorithm        string   `xml:"ApplyServerSideEncryptionByDefault>SSEAlgorithm"`
			KMSKey           string   `xml:"ApplyServerSideEncryptionByDefault>KMSMasterKeyID"`
			Blocked          []string `xml:"BlockedEncryptionTypes>EncryptionType"`
			BucketKeyEnabled bool
		}
	}
	if err := readXML(r, &d); err != nil {
		return change, err
	}
	if len(d.Rule) != 1 {
		return change, s3error.New(s3error.MalformedXML, "ServerSideEncryptionConfiguration needs one Rule.")
	}
	rule := d.Rule[0]
	e := metadata.BucketEncryption{Algorithm: rule.Algorithm, BucketKey: rule.BucketKeyEnabled, Blocked: strings.Join(rule.Blocked, ",")}
	switch {
	case strings.HasPrefix(rule.Algorithm, "aws:"):
		if err := s3request.CheckKMS(b, rule.Algorithm); err != nil {
			return change, err
		}
		e.Algorithm = metadata.AES256
	case rule.KMSKey != "":
		return change, s3error.New(s3error.InvalidArgument, "KMSMasterKeyID cannot go with the SSEAlgorithm %s.", metadata.AES256)
	case e.IsZero():
		return change, s3error.New(s3error.MalformedXML, "The Rule needs an SSEAlgorithm or an EncryptionType.")
	case b.ActiveKey.IsZero() && !e.OnlyBlocks(): // the metadata would say so too, but only once all masters know the setting
		return change, metadata.ErrEncryptionOff()
	}
	return metadata.UpdateBucket{Encryption: &e}, nil
}
