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

// service is the content of a service's YAML file.
type service struct {
	// Tags maps the gRPC services that the file describes to their display titles. Description is used for a tag that
	// is in no .proto file.
	Tags        map[string]string
	Description string
	// Defaults applies to all operations unless Operations overrides it. Parameters are merged.
	Defaults operation
	// Operations are keyed by the name of the method.
	Operations map[string]operation
	// Signatures are keyed in the same way, and override Operations.
	Signatures map[string]signature
	// Nested lists the FHIR resources that need a schema although they occur only inside others, such as a Bundle.
	Nested   []string
	Schemas  map[string]object
	Examples []example
}

// signature names the FHIR resources of an operation, and the parameters that it always needs. A resource of STU3 has
// that prefix, as in STU3Consent, and " | " separates alternatives.
type signature struct {
	Request, Response string
	// Statuses replaces Response for some success statuses, which need no example.
	Statuses map[int]string
	Required []string
}

// operation holds a file's additions to a generated operation.
type operation struct {
	// Route declares an operation that is in no .proto file, in the form "METHOD /path".
	Route, Summary, Description string
	// Security is the name of a scheme, or "none".
	Security string
	// Parameters are added, replacing generated ones with the same name.
	Parameters []parameter
	// The bodies of the request, a successful response and an error response.
	Reads, Answers, Refuses body
	// Also lists success statuses that no example produces.
	Also []int
	// Headers maps the headers of a successful response to their descriptions.
	Headers map[string]string
}

// body is a schema's name with its media types, the preferred one first. The schema "none" is no body.
type body struct {
	Schema string
	Types  []string
}

// parameter is a path, query or header parameter.
type parameter struct {
	Name, In, Description string
	Required              bool
	// Type is "array" for a repeatable parameter. All others are strings.
	Type string
	// Example is the default value in examples.
	Example string
}

// example is a request that succeeds on a sandbox.
type example struct {
	// Name is unique among all services.
	Name, Summary, Operation string
	// As is the sandbox persona that sends the request. "mailbox" signs as the mailbox in the path, and "assertion"
	// signs with an application's key.
	As         string
	Parameters map[string]string
	// Body is in the operation's first media type; a form is written as a JSON object. {{today}} stands for the date. BodyOf names
	// an earlier example whose body is sent.
	Body   string
	BodyOf string `yaml:"bodyOf"`
	// Status is the expected response status. The default is 200.
	Status int
	// If set, Path limits the example to the operation's routes that end with it.
	Path string
	// Gives maps server-chosen values that later examples use to their location in the response: a dotted JSON path, or
	// "header:" and a name. For Location and Content-Location, the value is the last path segment.
	Gives map[string]string
}

// readServices parses the service files, and rejects unknown keys.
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
