package people

import (
	"slices"
	"strings"

	"vertebra/api/fhir"
)

// carers identifies a patient's practices and dispensers. Each says roughly where the patient lives.
type carers struct {
	// codes are ODS codes in upper case. details has them too, with the names that are known for them.
	codes   []string
	details details
}

// note adds the practices and dispensers of a Patient.
func (c *carers) note(patient *fhir.Value) {
	references := slices.Clone(patient.Get("generalPractitioner").List())
	for _, extension := range patient.Get("extension").List() {
		if new(Nominations).field(extension.Get("url").Str()) != nil {
			references = append(references, extension.Get("valueReference"))
		}
	}
	for _, reference := range references {
		code := strings.ToUpper(reference.Get("identifier").Get("value").Str())
		if code != "" && !slices.Contains(c.codes, code) {
			c.codes = append(c.codes, code)
		}
		c.details.add(code)
		c.details.add(reference.Get("display").Str())
	}
}

// carers returns the practices and dispensers in every version of the patient that c covers.
func (c *Redaction) carers() carers {
	switch {
	case c.namedCarers != nil:
		return *c.namedCarers
	case c.ownDetails == nil:
		return carers{}
	}
	_, own := c.ownDetails()
	return own
}

// CarerCodes returns the ODS codes of the patient's practices and dispensers. It returns none if c strikes nothing out,
// whatever the record.
func (c *Redaction) CarerCodes() []string {
	if c == nil || c.parties.Reader {
		return nil
	}
	return slices.Clone(c.carers().codes)
}

// WithCarerNames returns a redaction that also strikes out some names of the [Redaction.CarerCodes].
func (c *Redaction) WithCarerNames(names []string) *Redaction {
	named, copied := c.carers(), *c
	named.details = named.details.clone()
	for _, name := range names {
		named.details.add(name)
	}
	copied.namedCarers = &named
	return &copied
}

// in returns the details of the carers, with the names that a resource gives them.
func (c carers) in(resource *fhir.Value) details {
	d := c.details
	isCarer := func(id *fhir.Value) bool { return slices.Contains(c.codes, strings.ToUpper(id.Get("value").Str())) }
	eachObject(resource, func(o *fhir.Value) {
		if o.Get("resourceType").Str() == "Organization" && slices.ContainsFunc(o.Get("identifier").List(), isCarer) {
			d = d.clone()
			d.add(o.Get("name").Str())
		}
	})
	return d
}

// strikeFreeTexts is like strike, but changes only the elements that hold prose. The names, codes and addresses of the
// organisations that a record involves stay, even if one of them is a carer.
func (d *details) strikeFreeTexts(v *fhir.Value) {
	for _, item := range v.Items {
		d.strikeFreeTexts(item)
	}
	for _, p := range v.Properties {
		switch {
		case p.Value.Kind == fhir.KindString && isFreeText(p.Name):
			d.strike(p.Value, nil)
		case p.Name != "address":
			d.strikeFreeTexts(p.Value)
		}
	}
}

func isFreeText(element string) bool {
	switch element {
	case "div", "text", "title", "description", "conclusion", "comment", "patientInstruction", "contentString",
		"valueString", "valueMarkdown":
		return true
	}
	return false
}
