package miniopolicy

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// laterAction stands for the actions that weedd may get one day. Only a pattern such as s3:* matches it.
const laterAction = "s3:~"

// allowedBy has each action of weedd, with those of MinIO that allow the same requests.
var allowedBy = func() map[string][]string {
	table := map[string][]string{
		"s3:GetObjectVersion":           {"s3:GetObject"},
		"s3:DeleteObjectVersion":        {"s3:DeleteObject"},
		"s3:GetObjectVersionTagging":    {"s3:GetObjectTagging"},
		"s3:PutObjectVersionTagging":    {"s3:PutObjectTagging"},
		"s3:DeleteObjectVersionTagging": {"s3:DeleteObjectTagging"},
		"s3:ListBucketVersions":         {"s3:ListBucketVersions", "s3:ListBucket"},
		laterAction:                     {laterAction},
	}
	for name := range strings.FieldsSeq(`GetObject PutObject DeleteObject GetObjectAttributes GetObjectVersionAttributes
		GetObjectTagging PutObjectTagging DeleteObjectTagging AbortMultipartUpload ListMultipartUploadParts ReplicateObject
		GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold BypassGovernanceRetention
		CreateBucket DeleteBucket ListAllMyBuckets ListBucket ListBucketMultipartUploads GetBucketLocation
		GetBucketCORS PutBucketCORS GetBucketTagging PutBucketTagging GetBucketVersioning PutBucketVersioning
		GetBucketObjectLockConfiguration PutBucketObjectLockConfiguration GetLifecycleConfiguration PutLifecycleConfiguration
		GetBucketPolicy PutBucketPolicy DeleteBucketPolicy GetBucketPolicyStatus
		GetEncryptionConfiguration PutEncryptionConfiguration GetBucketNotification PutBucketNotification`) {
		table["s3:"+name] = []string{"s3:" + name}
	}
	for name := range strings.FieldsSeq(`GetObjectAcl GetObjectVersionAcl GetBucketAcl GetBucketWebsite
		GetBucketPublicAccessBlock GetBucketOwnershipControls`) {
		table["s3:"+name] = []string{"s3:GetBucketPolicy"}
	}
	// MinIO lets nobody do these, and they can open a bucket to the public.
	for name := range strings.FieldsSeq(`PutObjectAcl PutObjectVersionAcl PutBucketAcl PutBucketWebsite DeleteBucketWebsite
		PutBucketPublicAccessBlock PutBucketOwnershipControls`) {
		table["s3:"+name] = nil
	}
	return table
}()

var allActions = slices.Sorted(maps.Keys(allowedBy))

// namedBy returns the actions of weedd that the patterns of a statement of MinIO match.
func namedBy(s statement) []string {
	return slices.DeleteFunc(slices.Clone(allActions), func(action string) bool {
		isListed := len(s.Action) == 0 && len(s.NotAction) > 0 || anyMatches(s.Action, action)
		return !isListed || anyMatches(s.NotAction, action)
	})
}

// actionsOf returns the actions of weedd that a statement of MinIO allows or denies, sorted.
func actionsOf(s statement) (actions []string) {
	covers := in(namedBy(s))
	for _, action := range allActions {
		if slices.ContainsFunc(allowedBy[action], covers) || s.Effect == deny && covers(action) {
			actions = append(actions, action)
		}
	}
	return actions
}

// anyMatches reports whether MinIO takes one of some patterns to name an action.
func anyMatches(patterns []string, action string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := path.Match(strings.ToLower(pattern), strings.ToLower(action))
		return matches || pattern == "s3:GetObjectVersion" && action == "s3:GetObject"
	})
}

// isUnknown reports whether a pattern names no action of weedd.
func isUnknown(pattern string) bool {
	return !slices.ContainsFunc(allActions, func(action string) bool { return anyMatches([]string{pattern}, action) })
}

// isUnknownToMinIO reports whether an action of allActions is about ACLs, web sites, public access blocks or ownership.
func isUnknownToMinIO(action string) bool {
	by := allowedBy[action]
	return len(by) == 0 || by[0] == "s3:GetBucketPolicy" && action != by[0]
}

// isOnBuckets reports whether an action of allActions has a bucket as its resource.
func isOnBuckets(action string) bool {
	return strings.Contains(action, "Bucket") || strings.HasSuffix(action, "Configuration")
}

func isOnObjects(action string) bool { return !isOnBuckets(action) }
