package peoplefile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/tidwall/gjson"

	"vertebra/api/load"
)

// nhsNumberSystem is the FHIR identifier system for NHS numbers.
const nhsNumberSystem = "https://fhir.nhs.uk/Id/nhs-number"

// maxNesting limits the nesting depth of arrays and Bundles.
const maxNesting = 64

// Kinds of container that can enclose the next value.
const (
	inList   = ']' // an array of resources
	inEntry  = ')' // the entry array of a Bundle
	inObject = '}' // the remaining fields of a Bundle or entry
)

// resources iterates over the resources in a JSON file, whether concatenated, in arrays or in nested Bundles.
type resources struct {
	scanner
	file *File
	open []byte
	// began holds the starting line of each open container. entries counts the resources read.
	began   []int64
	entries int64
	// into is true if the next value is the current entry's resource.
	into bool
	// allTypes includes the resources that a load skips. kind is the type of the last resource read.
	allTypes bool
	kind     string
}

func (f *File) splitJSON(input *bufio.Reader) func() (load.Record, error) {
	r := &resources{scanner: scanner{in: input, line: 1}, file: f}
	return r.next
}

func (r *resources) push(what byte) error {
	if len(r.open) == maxNesting {
		return fmt.Errorf("line %d: lists are nested more than %d deep", r.line, maxNesting)
	}
	r.open, r.began = append(r.open, what), append(r.began, r.line)
	return nil
}

func (r *resources) pop() { r.open, r.began = r.open[:len(r.open)-1], r.began[:len(r.began)-1] }

func (r *resources) within() byte {
	if len(r.open) == 0 {
		return 0
	}
	return r.open[len(r.open)-1]
}

// next returns the next resource to load.
func (r *resources) next() (load.Record, error) {
	for {
		c, err := r.peek()
		if errors.Is(err, io.EOF) && len(r.open) == 0 {
			if r.allTypes {
				return load.Record{}, io.EOF
			}
			return load.Record{}, r.file.endError()
		}
		if err != nil {
			if len(r.began) > 0 {
				err = cutOff(err, r.began[0])
			}
			return load.Record{}, err
		}
		r.kept, r.over = r.kept[:0], false
		if r.within() == inObject && !r.into {
			if err := r.skipMember(c); err != nil {
				return load.Record{}, cutOff(err, r.began[0])
			}
			continue
		}
		r.into = false
		switch c {
		case ',':
			_, err = r.read()
		case '[':
			_, err = r.read()
			err = errors.Join(err, r.push(inList))
		case ']':
			if r.within() == 0 {
				return load.Record{}, r.broken()
			}
			r.pop()
			_, err = r.read()
		case '}', ':':
			return load.Record{}, r.broken()
		default:
			record, found, err := r.element(c)
			if found || err != nil {
				return record, err
			}
		}
		if err != nil {
			return load.Record{}, err
		}
	}
}

func (r *resources) broken() error {
	return fmt.Errorf("line %d is not valid JSON: check the brackets and commas up to that line", r.line)
}

// element reads a resource, or a Bundle up to its entries.
func (r *resources) element(c byte) (record load.Record, found bool, err error) {
	line, whole := r.line, true
	if c == '{' {
		whole, err = r.object()
	} else {
		err = r.value()
	}
	if err != nil {
		return load.Record{}, false, cutOff(err, line)
	}
	if !whole {
		return load.Record{}, false, nil
	}
	r.entries++
	record = load.Record{Line: line, Entry: r.entries, End: r.offset}
	text := bytes.TrimSpace(r.kept)
	if resource := gjson.GetBytes(text, "resource"); resource.IsObject() && !gjson.GetBytes(text, "pds").Exists() {
		text = []byte(resource.Raw) // an entry outside of its Bundle
	}
	kind := gjson.GetBytes(text, "resourceType").String()
	r.kind = kind
	if kind == "Bundle" && !gjson.GetBytes(text, "entry").Exists() {
		return record, false, nil
	}
	// Other servers use these types differently. A DocumentReference is a pointer only if its subject is an NHS number,
	// and an Immunization is a vaccination record only if it contains its Patient.
	vaccination := kind == "Immunization" && gjson.GetBytes(text, `contained.#(resourceType=="Patient")`).Exists()
	document := kind == "DocumentReference" && gjson.GetBytes(text, "subject.identifier.system").Str != nhsNumberSystem
	if !r.allTypes && (isUnsupported(kind) && !vaccination || document) {
		passed := &r.file.counts
		if passed.kinds == nil {
			passed.kinds = map[string]int64{}
		}
		if _, known := passed.kinds[kind]; known || len(passed.kinds) < maxKinds {
			passed.kinds[kind]++
		}
		return record, false, nil
	}
	if r.over {
		record.Fault = fmt.Sprintf("over %d bytes", maxRecordBytes)
		return record, true, nil
	}
	if len(text) == 0 { // white space that JSON does not allow
		record.Fault = "not JSON"
		return record, true, nil
	}
	r.file.counts.taken++
	record.Text = bytes.Clone(text)
	return record, true, nil
}

// object reads an object into r.kept. It returns false if it stopped at nested resources, which are read next.
func (r *resources) object() (whole bool, err error) {
	within := r.within()
	if err := r.take(); err != nil {
		return false, err
	}
	for {
		c, err := r.peek()
		if err != nil {
			return false, err
		}
		switch c {
		case '}':
			return true, r.take()
		case ',':
			if err := r.take(); err != nil {
				return false, err
			}
			continue
		case '"':
			err = r.text()
		default: // invalid JSON, which the parser will reject
			return true, r.close(1)
		}
		if err != nil {
			return false, err
		}
		name := string(r.word)
		if c, err = r.peek(); err == nil && c == ':' {
			if err = r.take(); err == nil {
				c, err = r.peek()
			}
		}
		if err != nil {
			return false, err
		}
		switch {
		case name == "entry" && c == '[' && !r.isDocument():
			return false, r.beginBundle()
		case name == "resource" && c == '{' && within == inEntry:
			r.into = true
			return false, r.push(inObject)
		}
		if c == '}' { // a field without a value
			continue
		}
		if err := r.value(); err != nil {
			return false, err
		}
	}
}

// beginBundle enters a Bundle's entry array. r.kept holds the preceding fields.
func (r *resources) beginBundle() error {
	if err := r.lookAt(r.kept); err != nil {
		return err
	}
	if err := r.push(inObject); err != nil {
		return err
	}
	if _, err := r.read(); err != nil {
		return err
	}
	return r.push(inEntry)
}

// lookAt inspects some of a Bundle's fields. It rejects a history Bundle and records a link to a next page.
func (r *resources) lookAt(bundle []byte) error {
	if gjson.GetBytes(bundle, "type").Str == "history" {
		return &KindError{"a Bundle of former versions", "ask for people as they are now, by a search or an export"}
	}
	if gjson.GetBytes(bundle, `link.#(relation=="next").url`).Exists() {
		r.file.counts.more = true
	}
	return nil
}

// isDocument reports whether the Bundle that is being read is one document, which is loaded whole.
func (r *resources) isDocument() bool {
	if kind := gjson.GetBytes(r.kept, "type"); kind.Exists() {
		return kind.Str == "document"
	}
	first, _ := r.in.Peek(4096) // a document begins with its Composition
	return compositionPattern.Match(first)
}

var compositionPattern = regexp.MustCompile(`^\[\s*\{[^{]*(?:"resource"\s*:\s*\{)[^{]*"resourceType"\s*:\s*"Composition"`)

// skipMember consumes a field or delimiter that follows an object's resources.
func (r *resources) skipMember(c byte) error {
	switch c {
	case '}':
		r.pop()
		_, err := r.read()
		return err
	case ',':
		_, err := r.read()
		return err
	case '"':
	default:
		return r.broken()
	}
	r.keep('{')
	if err := r.text(); err != nil {
		return err
	}
	if c, err := r.peek(); err != nil || c != ':' {
		return errors.Join(err, r.broken())
	}
	if err := r.take(); err != nil {
		return err
	}
	if err := r.value(); err != nil {
		return err
	}
	r.keep('}')
	return r.lookAt(r.kept)
}

// isContainer reports whether a value is a container whose resources are loaded individually.
func isContainer(first []byte) bool {
	kind := gjson.GetBytes(first, "type")
	if gjson.GetBytes(first, "resourceType").Str == "Bundle" || gjson.GetBytes(first, "entry").IsArray() {
		return kind.Str != "document" && (kind.Exists() || !bytes.Contains(first, []byte(`"Composition"`)))
	}
	return gjson.GetBytes(first, "resource").Exists() && !gjson.GetBytes(first, "pds").Exists() &&
		(gjson.GetBytes(first, "fullUrl").Exists() || gjson.GetBytes(first, "search").Exists() || gjson.GetBytes(first, "request").Exists())
}

var typePattern = regexp.MustCompile(`^[A-Z][A-Za-z]{1,40}$`)

// isUnsupported reports whether kind is a resource type that a load skips.
func isUnsupported(kind string) bool {
	switch kind {
	case "Patient", "DocumentReference", "Bundle", load.PrescriptionHistory, load.AccessHistory:
		return false
	}
	return typePattern.MatchString(kind)
}
