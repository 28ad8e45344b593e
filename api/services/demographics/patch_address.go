package demographics

import (
	"strings"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

func (u *update) checkAddress(c *change) error {
	use := c.after.Get("use").Str()
	if err := c.missing("use"); err != nil {
		return err
	}
	if use == "work" {
		return issues.InvalidUpdate("a work address can only be removed")
	}
	if err := c.checkCode("use", "home", "temp", "billing"); err != nil {
		return err
	}
	if err := c.checkCode("type", "postal", "physical", "both"); err != nil {
		return err
	}
	for _, part := range [...]string{"city", "district", "state", "country"} {
		if value := c.after.Get(part); value != nil && c.touched(part) && isBlankLine(value) {
			return issues.InvalidValue(value.Text, c.at(part))
		}
	}
	if err := c.checkAddressText(use); err != nil {
		return err
	}
	if code := c.after.Get("postalCode"); c.touched("postalCode") && utf8.RuneCountInString(code.Str()) > maxPostcode {
		return invalidField(code, c.at("postalCode"))
	}
	if err := c.checkStay(use); err != nil {
		return err
	}
	if err := u.checkPeriod(c, false); err != nil {
		return err
	}
	if err := u.checkLines(c); err != nil {
		return err
	}
	return c.checkAddressKeys()
}

// checkAddressText requires the text to be a kind of temporary address. Any other address may instead repeat its lines
// there, as a loaded one often does.
func (c *change) checkAddressText(use string) error {
	first := c.after.Get("line").At(0)
	repeatsLines := !isBlankLine(first) && strings.Contains(c.after.Get("text").Str(), first.Str())
	if use != "temp" && repeatsLines {
		return nil
	}
	return c.checkCode("text", "Second Home", "Student Accommodation", "Respite Care Address",
		"Temporary Residence Address", "Convalescence Home", "Mobile Home", "Holiday Home")
}

// checkStay requires a start and end for a temporary or billing address, and a description for a temporary one. The
// public API only recommends a maximum duration, so none is enforced.
func (c *change) checkStay(use string) error {
	if use == "home" {
		return nil
	}
	if c.whole || c.touched("use") || c.touched("period") {
		period := c.after.Get("period")
		for _, bound := range [...]string{"start", "end"} {
			if absent(period.Get(bound)) {
				return issues.MissingValue(c.at("period/" + bound))
			}
		}
	}
	if use == "temp" && (c.whole || c.touched("use") || c.touched("text")) {
		return c.missing("text")
	}
	return nil
}

// checkLines requires a building and a town, if the request supplies all lines. The town may be in the field city, as
// in a loaded address. Blank lines are not stored, so positions are unknown when a request changes a single line; one
// line must then remain. Unchanged lines are not checked.
func (u *update) checkLines(c *change) error {
	lines := c.after.Get("line")
	if !c.touched("line") && (!c.whole || len(lines.List()) > 0) {
		return nil
	}
	if len(lines.List()) > maxLines {
		return tooManyValues(lines, c.at("line"), maxLines)
	}
	_, stored := u.origins[lines]
	completedByCity := hasBuilding(lines) && !isBlankLine(c.after.Get("city"))
	complete := linesComplete(lines) || completedByCity
	dropBlankStrings(c.after, "line")
	if stored {
		complete = c.after.Get("line") != nil
	}
	if !complete && !addressedByKey(c.after) {
		return issues.InvalidUpdate(reasonLines)
	}
	return nil
}

// checkAddressKeys allows at most one PAF key and one UPRN, both numeric.
func (c *change) checkAddressKeys() error {
	if !c.touched("extension") {
		return nil
	}
	seen := map[string]bool{}
	for i, e := range c.after.Get("extension").List() {
		at := c.at(indexed("extension", i))
		if url := e.Get("url"); url.Str() != extensionAddressKey {
			return invalidOrMissing(url, at+"/url")
		}
		if absent(e.Get("extension")) {
			return issues.MissingValue(at + "/extension")
		}
		kind := subExtension(e, "type").Get("valueCoding").Get("code")
		value := subExtension(e, "value").Get("valueString")
		switch {
		case kind.Str() != "PAF" && kind.Str() != "UPRN":
			return invalidOrMissing(kind, at+"/extension/type")
		case value.Str() == "", strings.Trim(value.Str(), "0123456789") != "", len(value.Str()) > map[string]int{"PAF": 8, "UPRN": 12}[kind.Str()]:
			// Shorter keys are valid: the specification's own example has seven digits.
			return invalidOrMissing(value, at+"/extension/value")
		case seen[kind.Str()]:
			return issues.InvalidUpdate("multiple address keys of type " + kind.Str() + " cannot be added")
		}
		seen[kind.Str()] = true
	}
	return nil
}

// invalidOrMissing returns the error for a missing or invalid value.
func invalidOrMissing(v *fhir.Value, at string) error {
	if absent(v) {
		return issues.MissingValue(at)
	}
	return invalidField(v, at)
}
