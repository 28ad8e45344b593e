package people

import (
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
)

// OfSummary returns the redaction for a GP summary. Its narrative says where the patient collects medicines and is
// treated, and every worker of a practice can open it at a desk. It therefore also loses the patient's practice and
// dispensers, and is struck out even for the practice that wrote it.
//
// Any other writer is still spared, because it could upload guesses and see which is struck out. The patient's own
// practice has nothing to guess.
func (c *Redaction) OfSummary() *Redaction {
	if c == nil {
		return nil
	}
	copied := *c
	copied.summarised = true
	return &copied
}

// sparesTexts reports whether the reader gets the record's texts as they were written.
func (c *Redaction) sparesTexts() bool {
	if !c.parties.include(c.reader) {
		return false
	}
	if !c.summarised || c.parties.Reader || len(c.own) == 0 {
		return true
	}
	// A registration that has an end does not count, so no clock is needed.
	practice := CurrentPractice(c.own[0], time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC))
	return practice == "" || !strings.EqualFold(practice, c.reader.organisation)
}

// carers returns the references to the practices and dispensers in every version of the patient that c covers.
func (c *Redaction) carers() (all []*fhir.Value) {
	for _, body := range c.own {
		// Parse only these elements, because the details of the whole record are collected separately.
		parts := gjson.GetManyBytes(body, "generalPractitioner", `extension.#(valueReference)#`)
		practices, _ := fhir.ParseJSON([]byte(parts[0].Raw)) // it fails only if they are absent
		all = append(all, practices.List()...)
		extensions, _ := fhir.ParseJSON([]byte(parts[1].Raw))
		for _, extension := range extensions.List() {
			if new(Nominations).field(extension.Get("url").Str()) != nil {
				all = append(all, extension.Get("valueReference"))
			}
		}
	}
	return all
}

// CarerCodes returns the ODS codes of the patient's practices and dispensers, or none if c is nil.
func (c *Redaction) CarerCodes() (codes []string) {
	if c == nil {
		return nil
	}
	for _, carer := range c.carers() {
		codes = append(codes, carer.Get("identifier").Get("value").Str())
	}
	return codes
}

// WithCarerNames returns a redaction that also strikes some names of the [Redaction.CarerCodes] out of a summary.
func (c *Redaction) WithCarerNames(names []string) *Redaction {
	copied := *c
	copied.carerNames = names
	return &copied
}

// carersIn returns the patient's practices and dispensers, if the resource is a summary: their codes, and the names that
// the directory, the patient's record or the summary gives them.
func (c *Redaction) carersIn(summary *fhir.Value) (d details) {
	if !c.summarised {
		return d
	}
	for _, name := range c.carerNames {
		d.add(name)
	}
	codes := map[string]bool{}
	for _, carer := range c.carers() {
		code := carer.Get("identifier").Get("value").Str()
		codes[strings.ToUpper(code)] = code != ""
		d.add(code)
		d.add(carer.Get("display").Str())
	}
	eachObject(summary, func(o *fhir.Value) {
		isCarer := func(id *fhir.Value) bool { return codes[strings.ToUpper(id.Get("value").Str())] }
		if o.Get("resourceType").Str() == "Organization" && slices.ContainsFunc(o.Get("identifier").List(), isCarer) {
			d.add(o.Get("name").Str())
		}
	})
	return d
}

// strikeNarratives is like strike, but leaves all elements other than narratives and notes, such as those that name
// the author.
func (d *details) strikeNarratives(resource *fhir.Value) {
	if len(d.folded)+len(d.words)+len(d.longWords) == 0 {
		return
	}
	eachObject(resource, func(o *fhir.Value) {
		if narrative := o.Get("div"); narrative != nil {
			d.strike(narrative, nil)
		}
		for _, note := range o.Get("note").List() {
			d.strike(note, nil)
		}
	})
}
