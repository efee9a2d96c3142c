package protobuf

import (
	"fmt"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"sluice/core/serde"
)

const (
	// nameBytesMax limits a name with its package and enclosing messages, which the compiler repeats in every name.
	nameBytesMax = 1024
	// membersMax limits the fields, values and ranges of one message or enum. The compiler compares some of them in
	// pairs. Java's generated code fails well below this.
	membersMax = 10_000
)

func checkSizes(fd *descriptorpb.FileDescriptorProto) error {
	if len(fd.Dependency) > serde.ReferencesMax {
		return fmt.Errorf("the schema has more than %d imports", serde.ReferencesMax)
	}
	return walk.DescriptorProtos(fd, func(name protoreflect.FullName, element proto.Message) error {
		members := 0
		switch e := element.(type) {
		case *descriptorpb.DescriptorProto:
			members = len(e.Field) + len(e.OneofDecl) + len(e.ReservedRange) + len(e.ReservedName) + len(e.ExtensionRange)
		case *descriptorpb.EnumDescriptorProto:
			members = len(e.Value) + len(e.ReservedRange) + len(e.ReservedName)
		}
		switch {
		case len(name) > nameBytesMax:
			return fmt.Errorf("the name %s is longer than %d bytes", serde.Describe(string(name)), nameBytesMax)
		case members > membersMax:
			return fmt.Errorf("%s has more than %d members in total (such as fields, enum values and reserved ranges)",
				name, membersMax)
		}
		return nil
	})
}
