package buckets

import (
	"encoding/xml"
	"net/http"
	"strings"

	"weedd/cluster/names"
	"weedd/cluster/names/policy"
	"weedd/cluster/names/s3error"
	"weedd/cluster/s3/s3request"
)

// GetEncryption is GetBucketEncryption.
func (h *Handlers) GetEncryption(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.GetEncryptionConfiguration)
	if err != nil {
		return err
	}
	e := b.Encryption
	if e.IsZero() {
		return s3error.New(s3error.ServerSideEncryptionConfigurationNotFoundError, "The bucket has no encryption configuration.").With("BucketName", b.Name)
	}
	d := s3request.NewDocument("ServerSideEncryptionConfiguration").Open("Rule")
	if e.Algorithm != "" {
		d.Open("ApplyServerSideEncryptionByDefault").Text("SSEAlgorithm", e.Algorithm).Close()
	}
	d.Bool("BucketKeyEnabled", e.BucketKey)
	if e.Blocked != "" {
		d.Open("BlockedEncryptionTypes").Text("EncryptionType", e.Blocked)
	}
	return d.Send(w, http.StatusOK)
}

// PutEncryption is PutBucketEncryption.
func (h *Handlers) PutEncryption(w http.ResponseWriter, r *s3request.Request) error {
	return s3request.UpdateBucket(w, r, h.names, policy.PutEncryptionConfiguration, http.StatusOK, func(b *names.Bucket) (names.UpdateBucket, error) {
		e, err := readEncryption(r)
		if err == nil && b.ActiveKey.IsZero() { // the names would say so too, but only once all masters know the setting
			err = names.ErrEncryptionOff()
		}
		return names.UpdateBucket{Encryption: &e}, err
	})
}

// readEncryption reads the document of PutBucketEncryption. The names check its values.
func readEncryption(r *s3request.Request) (e names.BucketEncryption, err error) {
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
		return e, err
	}
	if len(d.Rule) != 1 {
		return e, s3error.New(s3error.MalformedXML, "ServerSideEncryptionConfiguration needs one Rule.")
	}
	rule := d.Rule[0]
	e = names.BucketEncryption{Algorithm: rule.Algorithm, BucketKey: rule.BucketKeyEnabled, Blocked: strings.Join(rule.Blocked, ",")}
	switch {
	case strings.HasPrefix(rule.Algorithm, "aws:"):
		return e, s3request.ErrForeignKey(rule.Algorithm)
	case rule.KMSKey != "":
		return e, s3error.New(s3error.InvalidArgument, "KMSMasterKeyID cannot go with the SSEAlgorithm %s.", names.AES256)
	case e.IsZero():
		return e, s3error.New(s3error.MalformedXML, "The Rule needs an SSEAlgorithm or an EncryptionType.")
	}
	return e, nil
}

// DeleteEncryption is DeleteBucketEncryption. The store goes on sealing the bucket's objects.
func (h *Handlers) DeleteEncryption(w http.ResponseWriter, r *s3request.Request) error {
	b, err := h.get(r, policy.PutEncryptionConfiguration)
	if err != nil {
		return err
	}
	if b.Encryption.IsZero() { // a command would need all masters to know the setting
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	return h.remove(w, r, policy.PutEncryptionConfiguration, names.UpdateBucket{Encryption: &names.BucketEncryption{}})
}
