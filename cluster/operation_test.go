package cluster

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// The table of kinds lists every member of Operation, by its name in JSON.
func TestAnOperationKnowsAllItsKinds(t *testing.T) {
	if err := (Operation{}).Check(); err == nil {
		t.Error("nothing is an operation")
	}
	for i := range reflect.TypeFor[Operation]().NumField() {
		var op Operation
		field := reflect.ValueOf(&op).Elem().Field(i)
		field.Set(reflect.New(field.Type().Elem()))
		b, err := json.Marshal(op)
		if err != nil {
			t.Fatal(err)
		}
		if err := op.Check(); err != nil {
			t.Errorf("%s: %v", b, err)
		}
		for _, k := range op.kinds() {
			if k.requested && !strings.HasPrefix(string(b), `{"`+k.name+`":`) {
				t.Errorf("%s is called %q", b, k.name)
			}
		}
	}
}
