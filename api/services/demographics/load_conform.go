package demographics

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/issues"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/textlines"
)

// conform makes the Patient valid FHIR, because a read returns the stored bytes. It repairs the faults of form that have
// only one reading, and returns an error for the first other fault.
func (f seedForm) conform() error {
	if path, found := findText(f.patient, hasLostLetter); found {
		return issues.NewIssue(issues.CodeInvalidValue,
			"Invalid value - the replacement character is in field '"+f.at+path[1:]+"'")
	}
	if validate.Resource(schema.R4, f.patient) == nil { // as in most loads
		return nil
	}
	if f.patient.Get("multipleBirthInteger") != nil && f.patient.Get("multipleBirthBoolean") != nil {
		f.patient.Delete("multipleBirthBoolean")
	}
	validate.DropUnknown(schema.R4, f.patient)
	validate.DropActiveNarratives(f.patient)
	repairObject(schema.R4.Resource("Patient"), f.patient)
	faults := validate.Resource(schema.R4, f.patient)
	if faults == nil {
		return nil
	}
	path := f.at + strings.NewReplacer(".", "/", "[x]", "", "[", "/", "]", "").
		Replace(strings.TrimPrefix(faults[0].Path, "Patient."))
	if faults[0].Missing {
		return issues.MissingValue(path)
	}
	return issues.NewIssue(issues.CodeInvalidValue, "Invalid value - the value in field '"+path+"' "+faults[0].Reason)
}

// checkEncoding rejects a name or an address that was encoded twice, which no search would find. It must run before
// their punctuation is normalised.
func (f seedForm) checkEncoding() error {
	for _, p := range f.patient.Properties {
		if p.Name != "name" && p.Name != "address" && p.Name != "contact" {
			continue
		}
		if path, found := findText(p.Value, textlines.IsEncodedTwice); found {
			return issues.NewIssue(issues.CodeInvalidValue,
				"Invalid value - text that was encoded twice is in field '"+f.at+p.Name+path+"'")
		}
	}
	return nil
}

// hasLostLetter reports whether text has U+FFFD, which a faulty conversion leaves in place of a letter.
func hasLostLetter(text string) bool { return strings.Contains(text, "\ufffd") }

// findText returns the path of the first string that matches.
func findText(v *fhir.Value, matches func(string) bool) (path string, found bool) {
	for _, p := range v.Properties {
		if path, found := findText(p.Value, matches); found {
			return "/" + fhir.Truncate(p.Name) + path, true
		}
	}
	for i, item := range v.Items {
		if path, found := findText(item, matches); found {
			return indexed("", i) + path, true
		}
	}
	return "", matches(v.Text)
}

// repairObject repairs the fields of an object of type t, and removes those that are empty.
func repairObject(t *schema.Type, object *fhir.Value) {
	for _, p := range object.Properties {
		name, isExtras := strings.CutPrefix(p.Name, "_")
		at := t.Find(name, -1)
		if at < 0 {
			continue
		}
		e := &t.Elements[at]
		if isExtras {
			e = &schema.Element{Name: p.Name, Repeats: e.Repeats}
		}
		switch v := p.Value; {
		case e.Repeats && !isArray(v):
			item := *v
			*v = *fhir.NewArray(&item)
		case !e.Repeats && len(v.Items) == 1:
			*v = *v.Items[0]
		}
		if !isArray(p.Value) {
			repairValue(e, p.Value, isExtras)
			continue
		}
		for _, item := range p.Value.Items {
			repairValue(e, item, isExtras)
		}
	}
	dropNulls(object)
}

// repairValue repairs one value of the element e. It replaces an empty value with null.
func repairValue(e *schema.Element, v *fhir.Value, isExtras bool) {
	empty := absent(v)
	switch {
	case empty:
	case isObject(v) && (isExtras || e.Kind == schema.Complex):
		t := schema.R4.PrimitiveExtras()
		if !isExtras {
			t = schema.R4.TypeOf(e)
		}
		repairObject(t, v)
		// An element needs more than an ID, and an extension more than a URL.
		empty = !slices.ContainsFunc(v.Properties, func(p fhir.Property) bool { return !t.IsAttribute(p.Name) })
	case isObject(v) && e.Kind == schema.Resource:
		if t := schema.R4.Resource(v.Get("resourceType").Str()); t != nil {
			repairObject(t, v)
		}
	case v.Kind == fhir.KindNumber && (e.Kind == schema.String || e.Kind == schema.Code):
		v.Kind = fhir.KindString
	case isString(v):
		repairText(e, v)
	}
	if empty {
		*v = fhir.Value{Kind: fhir.KindNull}
	}
}

// repairText repairs a primitive that is written as a string.
func repairText(e *schema.Element, v *fhir.Value) {
	text := strings.TrimSpace(v.Text)
	switch e.Kind {
	case schema.Boolean:
		if text = strings.ToLower(text); text == "true" || text == "false" {
			v.Kind, v.Text = fhir.KindBool, text
		}
	case schema.Integer, schema.PositiveInt, schema.UnsignedInt, schema.Decimal:
		if number, err := fhir.ParseJSON([]byte(text)); err == nil && number.Kind == fhir.KindNumber {
			*v = *number
		}
	case schema.Code:
		v.Text = strings.Join(strings.Fields(text), " ")
		for _, code := range schema.R4.Codes(e) {
			if strings.EqualFold(code, text) {
				v.Text = code
			}
		}
	case schema.DateTime:
		v.Text = withBritishOffset(text)
	case schema.Instant:
		if len(text) == len(time.DateOnly) { // such as the day on which a database last updated a row
			text += "T00:00:00"
		}
		v.Text = withBritishOffset(text)
	case schema.Date, schema.ID, schema.URI:
		v.Text = text
	}
}

// withBritishOffset completes a time that has no offset, which the service always reads as British time.
func withBritishOffset(text string) string {
	date, ok := fhir.ParseDateTime(text)
	if !ok || date.Precision != fhir.ToSecond || date.Offset != "" {
		return text
	}
	span, _ := calendar.Parse(text)
	if date.Time.Sub(span.Start) == time.Hour {
		return text + "+01:00"
	}
	return text + "+00:00"
}
