package demographics

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// Business rules validate the result of the operations, so that a change is treated the same however it is expressed.

// checkItems validates the changed list items. It also applies to new patients.
func (u *update) checkItems() error {
	// Check cardinality, but only in the lists that the request changed.
	for i := range u.changes {
		c := &u.changes[i]
		if c.after == nil {
			continue
		}
		if c.before == nil && len(u.tree.Get(c.list).Items) > maxItems {
			return issues.InvalidUpdate("more than " + strconv.Itoa(maxItems) + " items in '" + c.list + "'")
		}
		use := c.after.Get("use").Str()
		switch c.list {
		case "name":
			if (use == "usual" || use == "nickname") && u.repeats(c, "use") {
				return issues.ForbiddenUpdate("multiple " + use + " names cannot be added")
			}
		case "address":
			if u.repeats(c, "use") {
				return issues.InvalidUpdate("multiple " + fhir.Truncate(use) + " addresses cannot be added")
			}
		case "telecom":
			if u.repeats(c, "system", "use") {
				return issues.InvalidUpdate("multiple telecoms of the same system and use cannot be added")
			}
		case "generalPractitioner":
			if u.repeats(c) {
				return issues.InvalidUpdate("multiple general practitioners cannot be added")
			}
		case "extension":
			if u.repeats(c, "url") {
				return issues.InvalidUpdate("multiple extensions with url '" + fhir.Truncate(c.after.Get("url").Str()) + "' cannot be added")
			}
		}
	}
	for i := range u.changes {
		if err := u.checkItem(&u.changes[i]); err != nil {
			return err
		}
	}
	return nil
}

func (u *update) checkItem(c *change) error {
	if c.after == nil {
		// Some items cannot be removed.
		switch c.list {
		case "name":
			if c.before.Get("use").Str() == "usual" {
				return issues.ForbiddenUpdate("not permitted to remove usual name")
			}
		case "generalPractitioner":
			return u.checkPractice(c)
		case "extension":
			// Extensions that cannot be changed cannot be removed either.
			switch c.before.Get("url").Str() {
			case extensionDeath:
				return issues.ForbiddenUpdate("source not permitted to remove 'deathNotificationStatus'")
			case extensionNominatedPharmacy, extensionPreferredDispenser, extensionApplianceSupplier,
				extensionBirthPlace, extensionNHSLanguage, extensionPreference:
				return nil
			}
			return issues.ForbiddenUpdate("source not permitted to remove '" + fhir.Truncate(c.before.Get("url").Str()) + "'")
		}
		return nil
	}
	if !isObject(c.after) {
		return issues.InvalidValue(valueText(c.after), c.path)
	}
	// Each changed field must be known, have the right type and be within the limits.
	for _, p := range c.after.Properties {
		if !c.touched(p.Name) {
			continue
		}
		form := shapeOf(c.list, p.Name)
		if form == noShape {
			return additionalMember(fhir.Truncate(p.Name))
		}
		if !form.fits(p.Value) {
			return invalidField(p.Value, c.at(p.Name))
		}
	}
	if err := u.checkKind(c); err != nil {
		return err
	}
	// Check the nested FHIR structure last, because the rules above give more specific errors.
	for _, p := range c.after.Properties {
		form := shapeOf(c.list, p.Name)
		if c.touched(p.Name) && (form == objectShape || form == objectsShape) && !isMember(p.Name, p.Value) {
			return issues.InvalidValue(valueText(p.Value), c.at(p.Name))
		}
	}
	return nil
}

// checkKind applies the rules specific to the item's list.
func (u *update) checkKind(c *change) error {
	switch c.list {
	case "name":
		return u.checkName(c)
	case "address":
		return u.checkAddress(c)
	case "telecom":
		return u.checkTelecom(c)
	case "contact":
		return u.checkContact(c)
	case "generalPractitioner":
		return u.checkPractice(c)
	}
	return u.checkExtension(c)
}

// maxItems limits the length of each top-level list.
const maxItems = 50

// repeats reports whether the request made the item equal to another in the given fields. It ignores duplicates that
// already existed.
func (u *update) repeats(c *change, members ...string) bool {
	alike, touched := 0, c.before == nil
	for _, m := range members {
		touched = touched || c.touched(m)
	}
	for _, item := range u.tree.Get(c.list).List() {
		same := item == c.after || c.list == "name" || !isOver(item, u.req.Now) // an ended item does not block a new one
		for _, m := range members {
			same = same && fhir.Equal(item.Get(m), c.after.Get(m))
		}
		if same {
			alike++
		}
	}
	return touched && alike > 1
}

// shape is the JSON type of a field.
type shape uint8

const (
	noShape shape = iota
	textShape
	textsShape
	objectShape
	objectsShape
)

// shapeOf returns the type of a field of a list's items, or noShape for an unknown field.
func shapeOf(list, member string) shape {
	switch member {
	case "id":
		if list != "extension" {
			return textShape
		}
	case "period":
		if list != "extension" && list != "generalPractitioner" {
			return objectShape
		}
	case "extension":
		if list == "extension" || list == "address" || list == "telecom" {
			return objectsShape
		}
	case "use":
		if list == "name" || list == "address" || list == "telecom" {
			return textShape
		}
	}
	switch list + "." + member {
	case "name.family", "address.text", "address.postalCode", "telecom.system", "telecom.value",
		"generalPractitioner.type", "extension.url":
		return textShape
	case "address.type", "address.city", "address.district", "address.state", "address.country":
		return textShape // a loaded address may have these, and a client may copy it to a relative
	case "name.given", "name.prefix", "name.suffix", "address.line":
		return textsShape
	case "generalPractitioner.identifier", "extension.valueReference", "extension.valueAddress":
		return objectShape
	case "contact.relationship", "contact.telecom":
		return objectsShape
	}
	return noShape
}

// additionalMember returns the error for an unknown field.
func additionalMember(name string) error {
	return issues.InvalidUpdate("Additional properties are not allowed ('" + name + "' was unexpected)")
}

func (s shape) fits(v *fhir.Value) bool {
	switch s {
	case textShape:
		return isText(v)
	case textsShape:
		return all(v, isText)
	case objectShape:
		return isObject(v) && len(v.JSON()) <= maxMemberBytes
	}
	return all(v, isObject) && len(v.JSON()) <= maxMemberBytes
}

// maxMemberBytes limits a structured field, whose contents are not all validated. Fifty contacts with two such fields
// fill a fifth of a mutation.
const maxMemberBytes = 2 << 10

// isText reports whether v is a string within the length limit and without control characters.
func isText(v *fhir.Value) bool {
	return isString(v) && utf8.RuneCountInString(v.Text) <= maxTextCharacters && !strings.ContainsFunc(v.Text, unicode.IsControl)
}

// all reports whether v is an array of at most maxListItems that fit.
func all(v *fhir.Value, fits func(*fhir.Value) bool) bool {
	if !isArray(v) || len(v.Items) > maxListItems {
		return false
	}
	for _, item := range v.Items {
		if !fits(item) {
			return false
		}
	}
	return true
}

// missing returns an error for the first of the fields that the request omitted or removed.
func (c *change) missing(members ...string) error {
	for _, m := range members {
		if absent(c.after.Get(m)) && (c.whole || c.touched(m)) {
			return issues.MissingValue(c.at(m))
		}
	}
	return nil
}

// checkCode checks that a field, if changed, has one of the codes.
func (c *change) checkCode(member string, codes ...string) error {
	v := c.after.Get(member)
	if v == nil || !c.touched(member) {
		return nil
	}
	for _, code := range codes {
		if v.Str() == code {
			return nil
		}
	}
	return issues.InvalidValue(valueText(v), c.at(member))
}

// checkPeriod requires a start, and an end that is absent or not earlier. If begun is set, the start must not be in the
// future. An item supplied whole without a period gets one that starts today.
func (u *update) checkPeriod(c *change, begun bool) error {
	if c.whole && c.after.Get("period") == nil {
		c.after.Set("period", periodFrom(u.req.Now))
		return nil
	}
	if !c.touched("period") {
		return nil
	}
	period := c.after.Get("period")
	if period == nil {
		return issues.MissingValue(c.at("period"))
	}
	if stray := unknownField(period, "start", "end"); stray != "" {
		return additionalMember(stray)
	}
	start, end := period.Get("start"), period.Get("end")
	if absent(start) {
		return issues.MissingValue(c.at("period/start"))
	}
	if !isStart(start.Str(), begun, u.req.Now) {
		return issues.InvalidValue(valueText(start), c.at("period/start"))
	}
	if end == nil {
		return nil
	}
	if !isEnd(end.Str(), start.Str()) {
		return issues.InvalidValue(valueText(end), c.at("period/end"))
	}
	return nil
}
