package metadata

import (
	"reflect"
	"slices"
	"testing"
)

// noSettings says why a field of Bucket has no row in bucketSettings.
var noSettings = map[string]string{
	"Name":         "it is chosen once, at the creation",
	"Created":      "likewise",
	"Region":       "likewise",
	"Import":       "only the creation sets it, and only Command.Import ends it",
	"ID":           "the store draws it",
	"Grants":       "Command.Grant changes them, one key at a time",
	"Usage":        "the store counts it",
	"Wait":         "the store notes it",
	"PublicPolicy": "it follows from Policy",
	"ActiveKey":    "it is the store's",
	"Folders":      "they follow from the policies, for one caller",
}

func TestEachFieldOfABucketIsASettingOrSaysWhyNot(t *testing.T) {
	isSetting := func(name string) bool {
		return slices.ContainsFunc(bucketSettings, func(s setting) bool { return s.name == name })
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Bucket]()) {
		if isSetting(field.Name) == (noSettings[field.Name] != "") {
			t.Errorf("Bucket.%s must be either in bucketSettings or in noSettings", field.Name)
		}
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[UpdateBucket]()) {
		if !isSetting(field.Name) {
			t.Errorf("UpdateBucket.%s is not in bucketSettings, so it would be neither checked nor stored", field.Name)
		}
	}
	for _, s := range bucketSettings {
		if !s.of(&Bucket{}).IsValid() || !s.in(&UpdateBucket{}).IsValid() {
			t.Errorf("the setting %s needs a field of its name in Bucket and in UpdateBucket", s.name)
		}
	}
}
