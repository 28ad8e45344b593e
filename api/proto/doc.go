// Package proto is the root of Vertebra's protocol buffers. Its subdirectories hold the .proto files and the generated
// code.
//
// Run `go generate ./api/proto` to regenerate. It needs neither protoc nor buf, and is reproducible: it uses
// protocompile, the google/api descriptors linked into the generator, and the plugins pinned in go.mod.
// TestGeneratedIsCurrent fails if the generated code is out of date.
package proto

//go:generate go run ./internal/generate
