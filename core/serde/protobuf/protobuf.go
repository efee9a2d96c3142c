// Package protobuf implements Protocol Buffers schemas: .proto text and base64 descriptors, the compatibility rules of
// Confluent's registry, and the binary encoding with the indexes that select a message type.
//
// An import is either built in or a reference. It is never a file.
package protobuf

import (
	"encoding/base64"
	"fmt"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"sluice/core/serde"
)

type schema struct {
	file                         protoreflect.FileDescriptor
	files                        *protoregistry.Files // the file and all that it imports
	text, normalized, serialized string

	types  sync.Map // typeKey to *serde.Type
	fields sync.Map // field to *logical.Type
}

// Parse parses .proto text, or a FileDescriptorProto in base64, whose imports are built in or among the dependencies.
func Parse(text string, dependencies []serde.Dependency) (_ serde.Schema, err error) {
	defer recoverTo(&err)
	c := newCompiler(dependencies)
	f, err := c.compile(rootPath, text)
	if err != nil {
		return nil, fmt.Errorf("invalid Protobuf schema: %w", err)
	}
	serialized, err := proto.MarshalOptions{Deterministic: true}.Marshal(f.proto)
	if err != nil {
		return nil, fmt.Errorf("invalid Protobuf schema: %w", plain(err))
	}
	s := &schema{file: f.descriptor, files: c.registry, serialized: base64.StdEncoding.EncodeToString(serialized)}
	if s.text, err = c.print(f, false); err != nil {
		return nil, err
	}
	s.normalized, err = c.print(f, true)
	return s, err
}

// recoverTo turns a panic into an error. The libraries panic on some descriptors that no compiler would produce.
func recoverTo(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("invalid Protobuf schema: %v", cause)
	}
}

// libraryError is an error of the Protobuf library without the library's prefix.
type libraryError struct{ error }

func plain(err error) error { return libraryError{err} }

func (e libraryError) Error() string {
	return strings.TrimSpace(strings.TrimPrefix(e.error.Error(), "proto:"))
}

func (s *schema) Type() string       { return serde.Protobuf }
func (s *schema) Text() string       { return s.text }
func (s *schema) Normalized() string { return s.normalized }

func (s *schema) Format(name string) string {
	if strings.EqualFold(name, "serialized") {
		return s.serialized
	}
	return s.text
}

func (s *schema) Names() []string { return appendNames(nil, s.file.Messages()) }

func appendNames(names []string, messages protoreflect.MessageDescriptors) []string {
	for i := range messages.Len() {
		if m := messages.Get(i); !m.IsMapEntry() {
			names = appendNames(append(names, string(m.FullName())), m.Messages())
		}
	}
	return names
}
