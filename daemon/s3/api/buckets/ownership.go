package buckets

import (
	"encoding/xml"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// Ownership is the ownership controls.
var Ownership = Setting{get: policy.GetBucketOwnershipControls, put: policy.PutBucketOwnershipControls,
	show: showOwnership, read: readOwnership, none: metadata.UpdateBucket{Ownership: new(rights.Ownership)}}

func showOwnership(b *metadata.Bucket) (*s3request.Document, error) {
	if b.Ownership == "" {
		return nil, s3error.New(s3error.OwnershipControlsNotFoundError, "The bucket has no ownership controls.").With("BucketName", b.Name)
	}
	return s3request.NewDocument("OwnershipControls").Open("Rule").Text("ObjectOwnership", string(b.Ownership)), nil
}

func readOwnership(r *s3request.Request, _ *metadata.Bucket) (metadata.UpdateBucket, error) {
	var d struct {
		XMLName xml.Name           `xml:"OwnershipControls"`
		Rules   []rights.Ownership `xml:"Rule>ObjectOwnership"`
	}
	if err := readXML(r, &d); err != nil {
		return metadata.UpdateBucket{}, err
	}
	if len(d.Rules) != 1 || d.Rules[0] == "" {
		return metadata.UpdateBucket{}, s3error.New(s3error.MalformedXML, "OwnershipControls needs one Rule with an ObjectOwnership.")
	}
	return metadata.UpdateBucket{Ownership: &d.Rules[0]}, nil
}
