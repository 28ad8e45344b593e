// Command generate writes the tables of package schema.
//
// It reads the protocol buffers of github.com/google/fhir (Apache 2.0), which are generated from HL7's definitions and
// keep their order. It parses the source of that module, so that this module does not depend on it:
//
//	cd api/fhir/schema
//	module=$(go mod download -json github.com/google/fhir/go@v0.7.4 | sed -n 's/.*"Dir": "\(.*\)".*/\1/p')
//	go run ./internal/generate stu3 "$module" >stu3.out && mv stu3.out stu3.go
//	go run ./internal/generate r4 "$module" >r4.out && mv r4.out r4.go
package main
