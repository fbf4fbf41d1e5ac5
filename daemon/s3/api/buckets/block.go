package buckets

import (
	"encoding/xml"

	"weedd/daemon/s3/access/policy"
	"weedd/daemon/s3/access/rights"
	"weedd/daemon/s3/api/s3error"
	"weedd/daemon/s3/api/s3request"
	"weedd/daemon/s3/metadata"
)

// Block is the public access block.
var Block = Setting{get: policy.GetBucketPublicAccessBlock, put: policy.PutBucketPublicAccessBlock,
	show: showBlock, read: readBlock, none: metadata.UpdateBucket{PublicAccess: &metadata.PublicAccessChange{}}}

func showBlock(b *metadata.Bucket) (*s3request.Document, error) {
	block := b.PublicAccess
	if block == nil {
		return nil, s3error.New(s3error.NoSuchPublicAccessBlockConfiguration, "The bucket has no public access block.").With("BucketName", b.Name)
	}
	return s3request.NewDocument("PublicAccessBlockConfiguration").
		Bool("BlockPublicAcls", block.BlockPublicACLs).Bool("IgnorePublicAcls", block.IgnorePublicACLs).
		Bool("BlockPublicPolicy", block.BlockPublicPolicy).Bool("RestrictPublicBuckets", block.RestrictPublicBuckets), nil
}

func readBlock(r *s3request.Request, _ *metadata.Bucket) (change metadata.UpdateBucket, _ error) {
	var d struct {
		XMLName                                                                     xml.Name `xml:"PublicAccessBlockConfiguration"`
		BlockPublicAcls, IgnorePublicAcls, BlockPublicPolicy, RestrictPublicBuckets bool
		Other                                                                       []xml.Name `xml:",any"`
	}
	if err := readXML(r, &d); err != nil {
		return change, err
	}
	if len(d.Other) > 0 { // a misspelt flag must not leave the bucket open
		return change, s3error.New(s3error.MalformedXML, "A public access block has no element %.40q.", d.Other[0].Local)
	}
	change.PublicAccess = &metadata.PublicAccessChange{Block: &rights.PublicAccessBlock{
		BlockPublicACLs: d.BlockPublicAcls, IgnorePublicACLs: d.IgnorePublicAcls,
		BlockPublicPolicy: d.BlockPublicPolicy, RestrictPublicBuckets: d.RestrictPublicBuckets,
	}}
	return change, nil
}
