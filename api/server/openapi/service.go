package openapi

import (
	"bytes"
	"embed"
	"fmt"
	"io/fs"

	"go.yaml.in/yaml/v3"
)

//go:embed services/*.yaml
var serviceFiles embed.FS

// service is the file of one service.
type service struct {
	// Tags are the services of the .proto files that it describes, each with a title for people. A tag that no .proto file has
	// is described by Description.
	Tags        map[string]string
	Description string
	// Defaults hold for all operations, where Operations says nothing else. Parameters of both are taken.
	Defaults operation
	// Operations are keyed by the name of the method.
	Operations map[string]operation
	Schemas    map[string]object
	Examples   []example
}

// operation is what a file adds to a generated operation.
type operation struct {
	// Route declares an operation that no .proto file has: its method, a blank and its path.
	Route, Summary, Description string
	// Security is the name of a scheme, or "none".
	Security string
	// Parameters are added, or replace the generated ones of their names.
	Parameters []parameter
	// Reads is the body of the request, Answers that of a success and Refuses that of an error.
	Reads, Answers, Refuses body
	// Also are statuses of success that no example has.
	Also []int
	// Headers are those of a successful answer, with what they mean.
	Headers map[string]string
}

// body is a schema's name with its media types, the preferred one first. The schema "none" is no body.
type body struct {
	Schema string
	Types  []string
}

// parameter is one in the path, the query or a header.
type parameter struct {
	Name, In, Description string
	Required              bool
	// Type is "array" for one that may be repeated. Any other is text.
	Type string
	// Example is the value in all examples that do not name another.
	Example string
}

// example is a request that works.
type example struct {
	// Name is unique among all services.
	Name, Summary, Operation string
	// As is the persona of the sandbox whose token is sent. "mailbox" signs for the mailbox in the path, and "assertion" stands for
	// an application that signs with its key.
	As         string
	Parameters map[string]string
	// Body is in the operation's first media type; a form is written as a JSON object. {{today}} stands for the date. BodyOf names
	// an earlier example whose body is sent.
	Body   string
	BodyOf string `yaml:"bodyOf"`
	// Status is that of the answer; 200 if it is left out.
	Status int
	// Gives has values that later examples use but the server chooses, each with its place in the answer: a path in the JSON with
	// dots between its parts, or "header:" and a name. Of a Location or Content-Location it is the last element.
	Gives map[string]string
}

// readServices reads the files of a folder. A key that the form does not have is an error.
func readServices(files fs.FS) ([]service, error) {
	names, err := fs.Glob(files, "services/*.yaml")
	if err != nil {
		return nil, err
	}
	all := make([]service, len(names))
	for i, name := range names {
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return nil, err
		}
		decoder := yaml.NewDecoder(bytes.NewReader(text))
		decoder.KnownFields(true)
		if err := decoder.Decode(&all[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return all, nil
}
