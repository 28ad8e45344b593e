package peoplefile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/tidwall/gjson"

	"vertebra/bench/load"
)

// nhsNumberSystem is that of an identifier that is an NHS number.
const nhsNumberSystem = "https://fhir.nhs.uk/Id/nhs-number"

// maxNesting bounds the lists within lists.
const maxNesting = 64

// What encloses the next value of a file of resources.
const (
	inList   = ']' // a list of resources
	inEntry  = ')' // the entries of a Bundle, each with its resource
	inObject = '}' // a Bundle or an entry, behind what was read of it
)

// resources finds the resources of a file: one after the other, in lists, and in Bundles, which may hold Bundles.
type resources struct {
	scanner
	file *File
	open []byte
	// began is where the lists and Bundles that are open began; entries counts resources.
	began   []int64
	entries int64
	// into: the next value is the resource of the entry that is open.
	into bool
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

// next returns the next resource that is loaded.
func (r *resources) next() (load.Record, error) {
	for {
		c, err := r.peek()
		if errors.Is(err, io.EOF) && len(r.open) == 0 {
			return load.Record{}, r.file.nobody()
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
	return fmt.Errorf("line %d is no JSON: a bracket or comma is wrong there or before", r.line)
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
	if kind == "Bundle" && !gjson.GetBytes(text, "entry").Exists() {
		return record, false, nil
	}
	// Of DocumentReferences, only those about a person with an NHS number are pointers: other servers keep letters as such.
	// Their Immunizations refer to a Patient beside them, where a vaccination record contains it.
	vaccination := kind == "Immunization" && gjson.GetBytes(text, `contained.#(resourceType=="Patient")`).Exists()
	if isOther(kind) && !vaccination || kind == "DocumentReference" && gjson.GetBytes(text, "subject.identifier.system").Str != nhsNumberSystem {
		passed := &r.file.passed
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
	if len(text) == 0 { // blanks that JSON does not have
		record.Fault = "not JSON"
		return record, true, nil
	}
	r.file.passed.taken++
	record.Text = bytes.Clone(text)
	return record, true, nil
}

// object keeps an object; whole is false when it has led to the resources within it, which come next.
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
		default: // no member begins so: the parser will refuse it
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
		if c == '}' { // a member without a value
			continue
		}
		if err := r.value(); err != nil {
			return false, err
		}
	}
}

// beginBundle goes into the entries of the Bundle of which everything before them is kept.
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

// lookAt learns from members of a Bundle, whole or in part, what its entries are.
func (r *resources) lookAt(bundle []byte) error {
	if gjson.GetBytes(bundle, "type").Str == "history" {
		return &KindError{"a Bundle of former versions", "ask for people as they are now, by a search or an export"}
	}
	if gjson.GetBytes(bundle, `link.#(relation=="next").url`).Exists() {
		r.file.passed.more = true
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

// skipMember passes over what stands behind the resources of an object.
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

// carries reports whether a value holds resources that are loaded each on its own.
func carries(first []byte) bool {
	kind := gjson.GetBytes(first, "type")
	if gjson.GetBytes(first, "resourceType").Str == "Bundle" || gjson.GetBytes(first, "entry").IsArray() {
		return kind.Str != "document" && (kind.Exists() || !bytes.Contains(first, []byte(`"Composition"`)))
	}
	return gjson.GetBytes(first, "resource").Exists() && !gjson.GetBytes(first, "pds").Exists() &&
		(gjson.GetBytes(first, "fullUrl").Exists() || gjson.GetBytes(first, "search").Exists() || gjson.GetBytes(first, "request").Exists())
}

var typePattern = regexp.MustCompile(`^[A-Z][A-Za-z]{1,40}$`)

// isOther reports whether a resourceType is one that load does not take.
func isOther(kind string) bool {
	return typePattern.MatchString(kind) && kind != "Patient" && kind != "DocumentReference" && kind != "Bundle"
}
