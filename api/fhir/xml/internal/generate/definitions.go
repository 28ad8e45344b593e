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

// definitions are the descriptors that generated Go files have in them.
type definitions struct {
	files *protoregistry.Files
}

// readDefinitions reads those of all generated files in some folders below root.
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

// descriptorIn reads the descriptor out of a generated Go file: a list of bytes whose name ends in _rawDesc.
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

// says returns a number that an annotation of google.fhir.proto gives a message; 0 where it has none.
func (d *definitions) says(m protoreflect.MessageDescriptor, annotation protoreflect.FullName) uint64 {
	found, err := d.files.FindDescriptorByName("google.fhir.proto." + annotation)
	if err != nil {
		return 0
	}
	want := found.(protoreflect.ExtensionDescriptor).Number()
	for rest := m.Options().ProtoReflect().GetUnknown(); len(rest) > 0; {
		number, kind, n := protowire.ConsumeTag(rest)
		if n < 0 {
			return 0
		}
		if number == want && kind == protowire.VarintType {
			value, _ := protowire.ConsumeVarint(rest[n:])
			return value
		}
		skipped := protowire.ConsumeFieldValue(number, kind, rest[n:])
		if skipped < 0 {
			return 0
		}
		rest = rest[n+skipped:]
	}
	return 0
}
