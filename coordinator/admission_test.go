package coordinator

import (
	"testing"

	"minikv/proto/metapb"
)

// TestEveryCommandIsClassified checks that admissionOf decides for every command whether it is
// accepted on a full disk (I11).
func TestEveryCommandIsClassified(t *testing.T) {
	ops := new(metapb.Command).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	for i := range ops.Len() {
		cmd := new(metapb.Command)
		cmd.ProtoReflect().Mutable(ops.Get(i))
		if admissionOf(cmd) == unclassified {
			t.Errorf("add %s to admissionOf: commands that remove data or take rights away must pass on a full disk", ops.Get(i).Name())
		}
	}
}
