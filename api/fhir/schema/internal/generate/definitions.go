package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/anypb"
)

// definitions holds the descriptors that are embedded in generated Go files.
type definitions struct {
	files *protoregistry.Files
}

// readDefinitions reads the descriptors of all generated files in the given folders below root.
func readDefinitions(root string, folders ...string) (*definitions, error) {
	set := &descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
		protodesc.ToFileDescriptorProto(descriptorpb.File_google_protobuf_descriptor_proto),
		protodesc.ToFileDescriptorProto(anypb.File_google_protobuf_any_proto),
	}}
	for _, folder := range folders {
		err := filepath.WalkDir(filepath.Join(root, folder), func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(name, ".pb.go") {
				return err
			}
			file, err := descriptorIn(name)
			set.File = append(set.File, file)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	files, err := protodesc.FileOptions{AllowUnresolvable: true}.NewFiles(set)
	return &definitions{files}, err
}

// descriptorIn extracts the descriptor from a generated Go file, where it is a byte slice named *_rawDesc.
func descriptorIn(name string) (*descriptorpb.FileDescriptorProto, error) {
	source, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	var raw []byte
	ast.Inspect(source, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || !strings.HasSuffix(spec.Names[0].Name, "_rawDesc") || len(spec.Values) != 1 {
			return true
		}
		list, ok := spec.Values[0].(*ast.CompositeLit)
		if !ok {
			return false
		}
		for _, e := range list.Elts {
			b, failed := strconv.ParseUint(e.(*ast.BasicLit).Value, 0, 8)
			raw, err = append(raw, byte(b)), errors.Join(err, failed)
		}
		return false
	})
	file := &descriptorpb.FileDescriptorProto{}
	if err := errors.Join(err, proto.Unmarshal(raw, file)); err != nil || raw == nil {
		return nil, fmt.Errorf("%s has no descriptor: %w", name, err)
	}
	return file, nil
}

// annotation returns the encoded value of one of the options in google.fhir.proto, or nil if d does not have it.
func (defs *definitions) annotation(d protoreflect.Descriptor, name protoreflect.FullName) []byte {
	found, err := defs.files.FindDescriptorByName("google.fhir.proto." + name)
	if err != nil {
		return nil
	}
	want := found.(protoreflect.ExtensionDescriptor).Number()
	for rest := d.Options().ProtoReflect().GetUnknown(); len(rest) > 0; {
		number, _, n := protowire.ConsumeField(rest)
		if n < 0 {
			return nil
		}
		if number == want {
			return rest[protowire.SizeTag(number):n]
		}
		rest = rest[n:]
	}
	return nil
}

// number returns the value of a numeric, boolean or enumerated annotation, or 0.
func (defs *definitions) number(d protoreflect.Descriptor, name protoreflect.FullName) uint64 {
	value, _ := protowire.ConsumeVarint(defs.annotation(d, name))
	return value
}

// text returns the value of a string annotation, or "".
func (defs *definitions) text(d protoreflect.Descriptor, name protoreflect.FullName) string {
	value, _ := protowire.ConsumeString(defs.annotation(d, name))
	return value
}
