package recordview

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/clinical"
	"vertebra/api/web"
)

// labDocument is a laboratory's document as plain text.
type labDocument struct {
	// Status is that of the Composition, unless it is final.
	Title, Status, subject string
	Version                int64
	Reports                []labReport
	Samples                []string
	Texts                  []clinical.Section
}

// labReport is a DiagnosticReport, or the tests that belong to none.
type labReport struct {
	Name, Status string
	Facts        []web.Fact
	Tests        []labTest
}

// Abnormal counts the tests that stand out.
func (r labReport) Abnormal() (n int) {
	for _, test := range r.Tests {
		if test.Abnormal {
			n++
		}
	}
	return n
}

// labResource is a resource of a document.
type labResource struct {
	gjson.Result
	kind string
	// label is the short name by which other resources refer to it. An Observation has one once it is listed.
	label string
	// contained resolves its local references.
	contained map[string]*labResource
}

// labReader follows the references of a document. It describes each resource once, so that the page is bounded by the
// size of the document, even if groups of tests contain each other.
type labReader struct {
	labDocument
	byKind      map[string][]*labResource
	byReference map[string]*labResource
}

func readLabDocument(bundle gjson.Result) labDocument {
	d := labReader{byKind: map[string][]*labResource{}, byReference: map[string]*labResource{}}
	d.Version = bundle.Get("meta.versionId").Int()
	for _, entry := range bundle.Get("entry").Array() {
		r := d.index(entry.Get("resource"), map[string]*labResource{})
		for _, name := range []string{entry.Get("fullUrl").Str, r.kind + "/" + r.Get("id").Str} {
			d.byReference[name] = cmp.Or(d.byReference[name], r)
		}
	}
	delete(d.byReference, "")
	own := bundle.Get(`entry.#(resource.resourceType=="Composition").resource`) // others may be contained
	d.Title, d.Status, d.subject = own.Get("title").Str, unusual(own, "final"), own.Get("subject.identifier.value").Str
	for _, c := range d.byKind["Composition"] {
		d.addTexts(c.Result, "The document’s text")
	}
	for i, sample := range d.byKind["Specimen"] {
		sample.label = fmt.Sprint("sample ", i+1)
		d.Samples = append(d.Samples, describeSample(sample.Result))
	}
	for _, report := range d.byKind["DiagnosticReport"] {
		d.addReport(report)
	}
	others := labReport{Name: "Tests outside any report"}
	for _, groups := range []bool{true, false} { // a member may precede its group
		for _, o := range d.byKind["Observation"] {
			if o.label == "" && o.Get("hasMember").Exists() == groups {
				d.addTest(&others, o, 0)
			}
		}
	}
	if others.Tests != nil {
		d.Reports = append(d.Reports, others)
	}
	return d.labDocument
}

func (d *labReader) index(resource gjson.Result, contained map[string]*labResource) *labResource {
	r := &labResource{Result: resource, kind: resource.Get("resourceType").Str, contained: contained}
	d.byKind[r.kind] = append(d.byKind[r.kind], r)
	for _, inner := range resource.Get("contained").Array() {
		contained["#"+inner.Get("id").Str] = d.index(inner, contained)
	}
	return r
}

// resolve returns the target of a reference in a resource, or nil unless the document has it with the given type.
func (d *labReader) resolve(from *labResource, reference gjson.Result, kind string) *labResource {
	name := reference.Get("reference").Str
	if target := cmp.Or(from.contained[name], d.byReference[name]); target != nil && target.kind == kind {
		return target
	}
	return nil
}

// addTexts adds the narratives of a resource and its sections.
func (d *labReader) addTexts(part gjson.Result, title string) {
	read := clinical.ReadNarrative(part.Get("text.div").Str)
	if read.Struck { // the template's own note names a practice
		read.Struck, read.Blocks = false, append(read.Blocks, clinical.Block{Text: "Struck-out text is left out."})
	}
	if read.Blocks != nil {
		d.Texts = append(d.Texts, clinical.Section{Title: title, Narrative: read})
	}
	for _, section := range part.Get("section").Array() {
		d.addTexts(section, cmp.Or(section.Get("title").Str, "Without a title"))
	}
}

func (d *labReader) addReport(r *labResource) {
	report := labReport{Name: cmp.Or(concepts(r.Get("code")), "Report"), Status: inWords(r.Get("status").Str)}
	fact := func(label string, values ...string) {
		if values = slices.DeleteFunc(values, func(v string) bool { return v == "" }); len(values) > 0 {
			report.Facts = append(report.Facts, web.Fact{Label: label, Values: values})
		}
	}
	fact("Conclusion", r.Get("conclusion").Str, concepts(r.Get("conclusionCode")))
	fact("Comments", web.Texts(r.Get("extension.#.valueAnnotation.text"))...)
	fact("Taken", timeOf(r.Result, "effective"))
	fact("Issued", web.Date(r.Get("issued").Str))
	fact("By", web.Texts(r.Get("performer.#.display"))...)
	for _, form := range r.Get("presentedForm").Array() {
		fact("Attachment", attachment(form))
	}
	d.addTexts(r.Result, report.Name)
	d.addMembers(&report, r, "result", 0)
	d.Reports = append(d.Reports, report)
}

// addMembers adds the tests that an element of a report or group refers to.
func (d *labReader) addMembers(report *labReport, parent *labResource, element string, depth int) {
	for _, reference := range parent.Get(element).Array() {
		switch o := d.resolve(parent, reference, "Observation"); {
		case o == nil:
			name := cmp.Or(reference.Get("display").Str, unnamedTest)
			report.Tests = append(report.Tests, labTest{Name: name, Value: "Not in this document", Depth: depth})
		case o.label != "":
			report.Tests = append(report.Tests, labTest{Name: o.label, Value: "Listed above", Depth: depth})
		default:
			d.addTest(report, o, depth)
		}
	}
}

// addTest adds an Observation, followed by its components and members.
func (d *labReader) addTest(report *labReport, o *labResource, depth int) {
	test := readTest(o.Result)
	test.Depth, o.label = depth, fhir.Truncate(test.Name)
	if sample := d.resolve(o, o.Get("specimen"), "Specimen"); sample != nil && len(d.Samples) > 1 {
		test.Taken = web.Join(", ", test.Taken, sample.label)
	}
	report.Tests = append(report.Tests, test)
	for _, component := range o.Get("component").Array() {
		part := readTest(component)
		part.Depth, part.Status = depth+1, fhir.Truncate(test.Status)
		report.Tests = append(report.Tests, part)
	}
	d.addMembers(report, o, "hasMember", depth+1)
}

func describeSample(s gjson.Result) string {
	return web.Join("; ", cmp.Or(concepts(s.Get("type")), "Sample"), concepts(s.Get("collection.bodySite")),
		labelled("collected", timeOf(s, "collection.collected")), labelled("received", web.Date(s.Get("receivedTime").Str)),
		concepts(s.Get("collection.fastingStatusCodeableConcept")), unusual(s, "available"), concepts(s.Get("condition")),
		web.Join("; ", web.Texts(s.Get("note.#.text"))...))
}

// attachment returns the content of a plain text, and names any other attachment.
func attachment(a gjson.Result) string {
	kind := a.Get("contentType").Str
	data, err := base64.StdEncoding.DecodeString(a.Get("data").Str)
	if err == nil && len(data) > 0 && strings.HasPrefix(kind, "text/plain") && utf8.Valid(data) {
		return string(data)
	}
	return web.Join(", ", "Not shown on this page", a.Get("title").Str, kind, a.Get("url").Str)
}
