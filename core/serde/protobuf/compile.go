package protobuf

import (
	"embed"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"sluice/core/serde"
)

const (
	// rootPath is the name of the file that is being parsed, as in Confluent's registry.
	rootPath       = "default"
	descriptorPath = "google/protobuf/descriptor.proto"
)

// builtin has the files that clients import without registering them. They are text, and not generated Go packages, so
// that they cost no memory until a schema imports them.
//
//go:embed builtin/confluent builtin/google
var builtin embed.FS

type file struct {
	proto      *descriptorpb.FileDescriptorProto
	descriptor protoreflect.FileDescriptor
	linked     linker.File
	// written has the type names as the text spells them, by the address of their resolved form in proto.
	written map[**string]string
	// undefined has the text of custom options without a definition, by the options message that had them.
	undefined map[proto.Message][]string
	noSyntax  bool
}

// compiler compiles one schema and its imports.
type compiler struct {
	dependencies []serde.Dependency
	references   map[string]string
	files        map[string]*file // nil while a file is being compiled
	registry     *protoregistry.Files
	symbols      linker.Symbols
	extensions   map[string]bool // the short names of those in all files so far
}

func newCompiler(dependencies []serde.Dependency) *compiler {
	return &compiler{dependencies: dependencies, references: serde.ByName(dependencies), files: map[string]*file{},
		registry: new(protoregistry.Files), extensions: map[string]bool{}}
}

// load compiles an import. A reference replaces a built-in file, except for the well-known types.
func (c *compiler) load(path string) (f *file, err error) {
	if f, seen := c.files[path]; seen && f == nil {
		return nil, fmt.Errorf("%q imports itself", path)
	} else if seen {
		return f, nil
	}
	if path == descriptorPath {
		f = &file{descriptor: descriptorpb.File_google_protobuf_descriptor_proto}
		if f.linked, err = linker.NewFileRecursive(f.descriptor); err != nil {
			return nil, err
		}
		c.files[path] = f
		return f, c.registry.RegisterFile(f.descriptor)
	}
	text, referenced := c.references[path]
	if data, err := builtin.ReadFile("builtin/" + path); err == nil && (!referenced || isWellKnown(path)) {
		text = string(data)
	} else if !referenced {
		return nil, fmt.Errorf("import %s is not built in; register the imported file as a schema, "+
			"and add a schema reference whose name is the import path",
			serde.Describe(path))
	}
	if f, err = c.compile(path, text); err != nil {
		return nil, fmt.Errorf("import %q: %w", path, err)
	}
	return f, nil
}

func isWellKnown(path string) bool { return strings.HasPrefix(path, "google/protobuf/") }

func (c *compiler) imports(fd *descriptorpb.FileDescriptorProto) (linked linker.Files, err error) {
	c.standIn(fd.GetName(), fd.Dependency)
	for _, path := range fd.Dependency {
		f, err := c.load(path)
		if err != nil {
			return nil, err
		}
		linked = append(linked, f.linked)
	}
	return linked, nil
}

func (c *compiler) compile(path, text string) (*file, error) {
	c.files[path] = nil
	if data, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		if text, err = c.textOf(path, data); err != nil {
			return nil, err
		}
	}
	s, err := newSource(text)
	if err != nil {
		return nil, err
	}
	f, parsed, err := parse(path, s)
	if err != nil {
		return nil, err
	}
	imports, err := c.imports(f.proto)
	if err != nil {
		return nil, err
	}
	c.setAsideUndefined(f)
	if f.linked, err = c.link(parsed, imports); err != nil {
		return nil, s.located(err)
	}
	// The linker's descriptors keep the syntax tree in memory, and are slow to search.
	if f.descriptor, err = protodesc.NewFile(f.proto, c.registry); err == nil {
		err = c.registry.RegisterFile(f.descriptor)
	}
	if err != nil {
		return nil, plain(err)
	}
	c.files[path] = f
	return f, nil
}

func (c *compiler) link(parsed parser.Result, imports linker.Files) (linker.File, error) {
	handler := reporter.NewHandler(nil)
	linked, err := linker.Link(parsed, imports, &c.symbols, handler)
	if err != nil {
		return nil, err
	}
	if _, err := options.InterpretOptions(linked, handler); err != nil {
		return nil, err
	}
	return linked, linked.ValidateOptions(handler, &c.symbols)
}

func parse(path string, s source) (*file, parser.Result, error) {
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(path, strings.NewReader(s.text), handler)
	if err != nil {
		return nil, nil, s.located(err)
	}
	parsed, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return nil, nil, s.located(err)
	}
	if err := checkSizes(parsed.FileDescriptorProto()); err != nil {
		return nil, nil, err
	}
	if adoptMapEntries(parsed.FileDescriptorProto()) {
		parsed = parser.ResultWithoutAST(parsed.FileDescriptorProto())
	} else if parsed, err = parser.ResultFromAST(tree, true, handler); err != nil {
		return nil, nil, s.located(err)
	}
	f := &file{proto: parsed.FileDescriptorProto(), noSyntax: tree.Syntax == nil}
	f.rememberNames()
	return f, parsed, nil
}

// each calls visit for every element of a file.
func each(fd *descriptorpb.FileDescriptorProto, visit func(proto.Message)) {
	_ = walk.DescriptorProtos(fd, func(_ protoreflect.FullName, m proto.Message) error { // visit cannot fail
		visit(m)
		return nil
	})
}

// adoptMapEntries accepts messages with "option map_entry = true", which Confluent's registry prints for the maps of a
// descriptor and which compilers reject. It reports whether there are any.
func adoptMapEntries(fd *descriptorpb.FileDescriptorProto) (found bool) {
	isEntry := func(o *descriptorpb.UninterpretedOption) bool {
		return len(o.Name) == 1 && o.Name[0].GetNamePart() == "map_entry" && o.GetIdentifierValue() == "true"
	}
	each(fd, func(element proto.Message) {
		m, _ := element.(*descriptorpb.DescriptorProto)
		if slices.ContainsFunc(m.GetOptions().GetUninterpretedOption(), isEntry) {
			m.Options, found = &descriptorpb.MessageOptions{MapEntry: new(true)}, true
		}
	})
	return found
}

func (f *file) rememberNames() {
	f.written = map[**string]string{}
	remember := func(names ...**string) {
		for _, name := range names {
			if *name != nil {
				f.written[name] = **name
			}
		}
	}
	each(f.proto, func(element proto.Message) {
		switch e := element.(type) {
		case *descriptorpb.FieldDescriptorProto:
			remember(&e.TypeName, &e.Extendee)
		case *descriptorpb.MethodDescriptorProto:
			remember(&e.InputType, &e.OutputType)
		}
	})
}

// textOf prints a serialized descriptor. It is then compiled from that text, which is what the registry stores.
func (c *compiler) textOf(path string, data []byte) (string, error) {
	f := &file{proto: new(descriptorpb.FileDescriptorProto)}
	if err := (proto.UnmarshalOptions{RecursionLimit: serde.DepthMax}).Unmarshal(data, f.proto); err != nil {
		return "", errors.New("the schema is neither .proto text nor a FileDescriptorProto in base64")
	}
	f.proto.Name, f.proto.SourceCodeInfo = &path, nil
	err := checkSizes(f.proto)
	if err == nil {
		_, err = c.imports(f.proto)
	}
	if err != nil {
		return "", err
	}
	if f.descriptor, err = protodesc.NewFile(f.proto, c.registry); err != nil {
		return "", plain(err)
	}
	return c.print(f, false)
}
