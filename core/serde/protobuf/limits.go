package protobuf

import (
	"fmt"
	"strings"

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

// checkText rejects deep nesting and long names before the compiler, which has no such limits, sees them.
func checkText(text string) error {
	depth, dots, word := 0, 0, 0
	for i := 0; i < len(text); i++ {
		word++
		switch c := text[i]; {
		case c == '"' || c == '\'':
			for i++; i < len(text) && text[i] != c && text[i] != '\n'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			word = 0
		case strings.HasPrefix(text[i:], "//"):
			comment, _, _ := strings.Cut(text[i:], "\n")
			i, word = i+len(comment), 0
		case strings.HasPrefix(text[i:], "/*"):
			comment, _, _ := strings.Cut(text[i+2:], "*/")
			i, word = i+len(comment)+3, 0
		case c == '{' || c == '[' || c == '<':
			depth, dots, word = depth+1, 0, 0
		case c == '}' || c == ']' || c == '>':
			depth, dots, word = max(depth-1, 0), 0, 0
		case c == ';' || c == ',' || c == '=' || c == ':':
			dots, word = 0, 0
		case c == '.':
			dots++
		case c <= ' ':
			word = 0
		}
		if depth > serde.DepthMax || dots > serde.DepthMax {
			return serde.ErrTooDeep
		}
		if word > nameBytesMax {
			return fmt.Errorf("the name %s is longer than %d bytes", serde.Describe(text[i+1-word:i]), nameBytesMax)
		}
	}
	return nil
}

func checkSizes(fd *descriptorpb.FileDescriptorProto) error {
	if len(fd.Dependency) > serde.ReferencesMax {
		return fmt.Errorf("it has more than %d imports", serde.ReferencesMax)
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
			return fmt.Errorf("%s has more than %d fields, values and reserved ranges", name, membersMax)
		}
		return nil
	})
}
