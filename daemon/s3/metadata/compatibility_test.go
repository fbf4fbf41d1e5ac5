package metadata

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"weedd/cluster"
	"weedd/cluster/catalog"
	"weedd/daemon/s3/access/policy"
)

// fieldsByUse has the fields of allFeatures under the words that COMPATIBILITY.md has for them.
var fieldsByUse = map[string]string{
	"accepting a loss": "Command.AcceptLoss",
	"admin keys":       "Key.Admin Caller.Manages Session.Admin",
	"adding, deactivating or removing a single access key": "Command.AddAccessKey Command.SetAccessKey Command.DeleteAccessKey Command.NoteUses Key.Inactive Key.Further PutKey.Whole PutKey.Alone",
	"users of IAM":              "Key.Hidden Key.Path Key.Tags",
	"ownerless buckets":         "Key.OwnerlessBuckets",
	"named policies and groups": "Command.ChangePolicy Command.ChangeGroup Key.Attached Key.Groups",
	"service accounts, and access keys with an end or a policy": "Key.Terms AccessKey.Terms",
	"a new policy for a service account":                        "Command.NarrowAccessKey",
	"versions of a managed policy that are not the default":     "NamedPolicy.Version NamedPolicy.Draft",
	"bucket limits":                                 "Key.BucketLimit",
	"declared keys and buckets":                     "Command.DeclareKey Command.DeclareBucket Command.AddMarks Command.KeyMark",
	"s3.declaration":                                "Command.DeclaredAccess DeclareBucket.Versioning DeclareBucket.CORS",
	"disabled keys":                                 "Key.Disabled Key.Generation",
	"encryption":                                    "Command.UseKey Command.ResealSecret Key.Sealed Blob.Seal Part.Sealed Object.Sealed Caller.Encryption UpdateBucket.Encryption",
	"dropping a bucket's events":                    "Command.DropEvents",
	"the limit of all backlogs":                     "Command.LimitFeeds Change.InReserve",
	"webhooks with --buckets, --exact or --overlap": "PutTarget.WithRules Target.Buckets Target.Exact Target.OverlapUntil Change.Headers",
	"buckets like MinIO":                            "CreateBucket.LikeMinIO CreateBucket.NamedOriginsOnly DeclareBucket.LikeMinIO UpdateBucket.LikeMinIO UpdateBucket.NamedOriginsOnly",
	"expected uploads":                              "DeclareBucket.Expect UpdateBucket.Expect",
	"conditions in CreateMultipartUpload":           "CreateUpload.Condition",
	"objects with a client's key":                   "Content.Customer Part.Customer Object.KeyCheck CreateUpload.KeyCheck",
	"imports":                                       "Command.Import CreateBucket.Import Object.SourceID",
	"the record of an import":                       "Import.Record",
	"noting a loss":                                 "Command.NoteLoss",
	"notification rules":                            "UpdateBucket.Notifications",
	"policies of keys":                              "Command.PutKeyPolicy Command.DeleteKeyPolicy Key.Policies PutKey.Policies Session.Claims",
	"repairs of objects":                            "Command.SwapBlobs",
	"rewinds":                                       "Command.UndoableTo",
	"rights on all buckets":                         "Key.AllBuckets",
	"tags in CreateBucket":                          "CreateBucket.Tags",
	"the requests below":                            "Command.Revised Caller.Referer UpdateObject.PutsNoTags PutKey.Was Command.Via LifecycleRule.Spelling",
	"the role of a replica":                         "UpdateBucket.Replica Command.Replicate",
	"the trash":                                     "Command.ChangeTrash Command.ReturnVersions UpdateBucket.NoTrash",
	"trust rules":                                   "Key.Trust",
	"web sites":                                     "UpdateBucket.Website",
	"webhooks, mirrors, replicas":                   "Command.PutTarget Command.DeleteTarget Command.SteerTarget Command.Delivered Command.Requeue Command.ResealTarget",
	"writes of sessions":                            "Caller.Session",
}

// metadataUses returns the words for the fields of allFeatures that came with a version.
func metadataUses(t *testing.T, version uint8) (uses []string) {
	for _, f := range allFeatures() {
		if f.version != version {
			continue
		}
		before := len(uses)
		for use, fields := range fieldsByUse {
			if slices.Contains(strings.Fields(fields), f.field) {
				uses = append(uses, use)
			}
		}
		if len(uses) == before {
			t.Errorf("%s is not in fieldsByUse", f.field)
		}
	}
	for kind, row := range TargetKinds {
		if row.since == version && version > 4 { // fieldsByUse has the first kinds
			uses = append(uses, "targets of the kind "+string(kind))
		}
	}
	for action, row := range policy.Actions {
		if row.Since == version && version > basePolicyVersion {
			uses = append(uses, "policies with "+string(action))
		}
	}
	return uses
}

// catalogUses returns the words for the catalog's laterFeatures that came with a version.
func catalogUses(version uint8) (uses []string) {
	blocksOnlyThat := func(v uint8) error {
		if v == version {
			return errors.ErrUnsupported
		}
		return nil
	}
	for _, f := range catalog.BlockedFeatures(blocksOnlyThat) {
		uses = append(uses, f.What)
	}
	return uses
}

func TestThePageListsAllThatPreventsADowngrade(t *testing.T) {
	page, err := os.ReadFile("../../../daemon/docs/reference/COMPATIBILITY.md")
	if err != nil {
		t.Fatal(err)
	}
	cell := func(uses []string) string {
		slices.Sort(uses)
		return strings.Join(slices.Compact(uses), "; ")
	}
	for version := uint8(2); version <= cluster.ProtocolVersion; version++ {
		row := fmt.Sprintf("| %d | %s | %s | %s |", version, cluster.FirstRelease(version).Number, cell(catalogUses(version)), cell(metadataUses(t, version)))
		row = strings.Join(strings.Fields(row), " ")
		if !strings.Contains(string(page), "\n"+row+"\n") {
			t.Errorf("the table in COMPATIBILITY.md must have the row\n%s", row)
		}
	}
}
