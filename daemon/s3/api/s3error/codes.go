package s3error

import "strings"

// The codes. NoSuchEntity and EntityAlreadyExists are about keys, their access keys and their policies.
const (
	AccessControlListNotSupported                  Code = "AccessControlListNotSupported"
	AccessDenied                                   Code = "AccessDenied"
	AccessForbidden                                Code = "AccessForbidden"
	AuthorizationHeaderMalformed                   Code = "AuthorizationHeaderMalformed"
	AuthorizationQueryParametersError              Code = "AuthorizationQueryParametersError"
	BadDigest                                      Code = "BadDigest"
	BadRequest                                     Code = "BadRequest"
	BucketAlreadyExists                            Code = "BucketAlreadyExists"
	BucketAlreadyOwnedByYou                        Code = "BucketAlreadyOwnedByYou"
	BucketNotEmpty                                 Code = "BucketNotEmpty"
	ConditionalRequestConflict                     Code = "ConditionalRequestConflict"
	EntityAlreadyExists                            Code = "EntityAlreadyExists"
	EntityTooLarge                                 Code = "EntityTooLarge"
	EntityTooSmall                                 Code = "EntityTooSmall"
	ExpiredToken                                   Code = "ExpiredToken"
	IllegalVersioningConfigurationException        Code = "IllegalVersioningConfigurationException"
	IncompleteBody                                 Code = "IncompleteBody"
	IncorrectNumberOfFilesInPostRequest            Code = "IncorrectNumberOfFilesInPostRequest"
	InsufficientStorage                            Code = "InsufficientStorage"
	InternalError                                  Code = "InternalError"
	InvalidAccessKeyID                             Code = "InvalidAccessKeyId"
	InvalidArgument                                Code = "InvalidArgument"
	InvalidBucketACLWithObjectOwnership            Code = "InvalidBucketAclWithObjectOwnership"
	InvalidBucketName                              Code = "InvalidBucketName"
	InvalidBucketState                             Code = "InvalidBucketState"
	InvalidDigest                                  Code = "InvalidDigest"
	InvalidEncryptionAlgorithmError                Code = "InvalidEncryptionAlgorithmError"
	InvalidLocationConstraint                      Code = "InvalidLocationConstraint"
	InvalidPart                                    Code = "InvalidPart"
	InvalidPartNumber                              Code = "InvalidPartNumber"
	InvalidPartOrder                               Code = "InvalidPartOrder"
	InvalidPolicyDocument                          Code = "InvalidPolicyDocument"
	InvalidRange                                   Code = "InvalidRange"
	InvalidRequest                                 Code = "InvalidRequest"
	InvalidRetentionPeriod                         Code = "InvalidRetentionPeriod"
	InvalidStorageClass                            Code = "InvalidStorageClass"
	InvalidTag                                     Code = "InvalidTag"
	InvalidToken                                   Code = "InvalidToken"
	InvalidURI                                     Code = "InvalidURI"
	KeyTooLongError                                Code = "KeyTooLongError"
	MalformedACLError                              Code = "MalformedACLError"
	MalformedPOSTRequest                           Code = "MalformedPOSTRequest"
	MalformedPolicy                                Code = "MalformedPolicy"
	MalformedTrailerError                          Code = "MalformedTrailerError"
	MalformedXML                                   Code = "MalformedXML"
	MaxMessageLengthExceeded                       Code = "MaxMessageLengthExceeded"
	MaxPostPreDataLengthExceededError              Code = "MaxPostPreDataLengthExceededError"
	MetadataTooLarge                               Code = "MetadataTooLarge"
	MethodNotAllowed                               Code = "MethodNotAllowed"
	MissingContentLength                           Code = "MissingContentLength"
	MissingSecurityHeader                          Code = "MissingSecurityHeader"
	NoSuchBucket                                   Code = "NoSuchBucket"
	NoSuchBucketPolicy                             Code = "NoSuchBucketPolicy"
	NoSuchCORSConfiguration                        Code = "NoSuchCORSConfiguration"
	NoSuchEntity                                   Code = "NoSuchEntity"
	NoSuchKey                                      Code = "NoSuchKey"
	NoSuchLifecycleConfiguration                   Code = "NoSuchLifecycleConfiguration"
	NoSuchObjectLockConfiguration                  Code = "NoSuchObjectLockConfiguration"
	NoSuchPublicAccessBlockConfiguration           Code = "NoSuchPublicAccessBlockConfiguration"
	NoSuchTagSet                                   Code = "NoSuchTagSet"
	NoSuchUpload                                   Code = "NoSuchUpload"
	NoSuchVersion                                  Code = "NoSuchVersion"
	NoSuchWebsiteConfiguration                     Code = "NoSuchWebsiteConfiguration"
	NotImplemented                                 Code = "NotImplemented"
	ObjectLockConfigurationNotFoundError           Code = "ObjectLockConfigurationNotFoundError"
	OwnershipControlsNotFoundError                 Code = "OwnershipControlsNotFoundError"
	PreconditionFailed                             Code = "PreconditionFailed"
	QuotaExceeded                                  Code = "QuotaExceeded"
	ReplicaConflict                                Code = "ReplicaConflict"
	ReplicaPromoted                                Code = "ReplicaPromoted"
	ReplicationConfigurationNotFoundError          Code = "ReplicationConfigurationNotFoundError"
	RequestTimeTooSkewed                           Code = "RequestTimeTooSkewed"
	RequestTimeout                                 Code = "RequestTimeout"
	ServerSideEncryptionConfigurationNotFoundError Code = "ServerSideEncryptionConfigurationNotFoundError"
	ServiceUnavailable                             Code = "ServiceUnavailable"
	SignatureDoesNotMatch                          Code = "SignatureDoesNotMatch"
	SlowDown                                       Code = "SlowDown"
	TooManyBuckets                                 Code = "TooManyBuckets"
	UnexpectedContent                              Code = "UnexpectedContent"
	UnsupportedArgument                            Code = "UnsupportedArgument"
	XAmzContentSHA256Mismatch                      Code = "XAmzContentSHA256Mismatch"
)

// The codes of STS.
const (
	ExpiredTokenException   Code = "ExpiredTokenException"
	IDPCommunicationError   Code = "IDPCommunicationError"
	InvalidAction           Code = "InvalidAction"
	InvalidIdentityToken    Code = "InvalidIdentityToken"
	MalformedPolicyDocument Code = "MalformedPolicyDocument"
	PackedPolicyTooLarge    Code = "PackedPolicyTooLarge"
	ValidationError         Code = "ValidationError"
)

// The codes that only IAM has. It shares some of those of STS.
const (
	ConcurrentModification Code = "ConcurrentModification"
	DeleteConflict         Code = "DeleteConflict"
	InvalidInput           Code = "InvalidInput"
	LimitExceeded          Code = "LimitExceeded"
)

// The codes of MinIO's API for admins.
const (
	MinIOAlreadyApplied    Code = "XMinioAdminPolicyChangeAlreadyApplied"
	MinIOGroupNotEmpty     Code = "XMinioAdminGroupNotEmpty"
	MinIONoSuchGroup       Code = "XMinioAdminNoSuchGroup"
	MinIONoSuchPolicy      Code = "XMinioAdminNoSuchPolicy"
	MinIONoSuchUser        Code = "XMinioAdminNoSuchUser"
	MinIONoSuchAccount     Code = "XMinioInvalidIAMCredentials"
	MinIOPolicyInUse       Code = "XMinioIAMPolicyInUse"
	MinIOAccountNotAllowed Code = "XMinioIAMServiceAccountNotAllowed"
)

// The codes that only an import gets.
const (
	ImportAddsOnly        Code = "ImportAddsOnly"
	ImportNeedsAllMasters Code = "ImportNeedsAllMasters"
	NoSuchImport          Code = "NoSuchImport"
)

// Status returns the HTTP status that goes with c.
func (c Code) Status() int {
	if strings.HasPrefix(string(c), "NoSuch") || strings.HasSuffix(string(c), "NotFoundError") {
		return 404
	}
	switch c {
	case AccessDenied, AccessForbidden, InvalidAccessKeyID, QuotaExceeded, RequestTimeTooSkewed, SignatureDoesNotMatch:
		return 403
	case MinIONoSuchGroup, MinIONoSuchPolicy, MinIONoSuchUser, MinIONoSuchAccount:
		return 404
	case MethodNotAllowed:
		return 405
	case BucketAlreadyExists, BucketAlreadyOwnedByYou, BucketNotEmpty, ConditionalRequestConflict, EntityAlreadyExists, InvalidBucketState,
		ReplicaConflict, ReplicaPromoted, ConcurrentModification, DeleteConflict, LimitExceeded, ImportAddsOnly:
		return 409
	case MissingContentLength:
		return 411
	case PreconditionFailed:
		return 412
	case InvalidPartNumber, InvalidRange:
		return 416
	case InternalError:
		return 500
	case NotImplemented:
		return 501
	case ServiceUnavailable, SlowDown, ImportNeedsAllMasters:
		return 503
	case InsufficientStorage:
		return 507
	}
	return 400
}
