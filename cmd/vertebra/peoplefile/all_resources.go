package peoplefile

import (
	"bufio"
	"errors"
	"io"
	"iter"

	"vertebra/api/load"
	"vertebra/cmd/vertebra/textfile"
)

// Resource is a value in a JSON file. Type is empty if it is not a FHIR resource.
type Resource struct {
	load.Record
	Type string
}

// Resources iterates over the resources of all types in a JSON or NDJSON file. It stops after an error.
func Resources(file io.Reader) iter.Seq2[Resource, error] {
	return func(yield func(Resource, error) bool) {
		raw, _, err := decompress(file)
		if err != nil {
			yield(Resource{}, err)
			return
		}
		text := bufio.NewReader(textfile.NewReader(raw))
		r := &resources{scanner: scanner{in: text, line: 1}, file: &File{}, allTypes: true}
		for {
			record, err := r.next()
			resource := Resource{Record: record}
			if typePattern.MatchString(r.kind) {
				resource.Type = r.kind
			}
			if errors.Is(err, io.EOF) || !yield(resource, err) || err != nil {
				return
			}
		}
	}
}
