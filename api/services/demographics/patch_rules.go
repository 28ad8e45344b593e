package demographics

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
)

// The business rules (contract 1.9.3) look at what came of the operations, not at
// the operations: a change is judged the same whichever way it was asked for.

// checkItems: the rules of the lists, which bind a new person too.
func (u *update) checkItems() error {
	// How many there may be of a kind. Only lists that the request changed are counted.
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
				return issues.InvalidUpdate("multiple " + fhir.Shortened(use) + " addresses cannot be added")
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
				return issues.InvalidUpdate("multiple extensions with url '" + fhir.Shortened(c.after.Get("url").Str()) + "' cannot be added")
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
		// Not everything may be taken away.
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
			return issues.ForbiddenUpdate("source not permitted to remove '" + fhir.Shortened(c.before.Get("url").Str()) + "'")
		}
		return nil
	}
	if !isObject(c.after) {
		return issues.InvalidValue(valueText(c.after), c.path)
	}
	// Each member that the request touched is one that the item may have, in its form and within bounds.
	for _, p := range c.after.Properties {
		if !c.touched(p.Name) {
			continue
		}
		form := shapeOf(c.list, p.Name)
		if form == noShape {
			return additionalMember(fhir.Shortened(p.Name))
		}
		if !form.fits(p.Value) {
			return issues.InvalidValue(valueText(p.Value), c.at(p.Name))
		}
	}
	if err := u.checkKind(c); err != nil {
		return err
	}
	// Behind the rules of the list, which say better what is wrong: what stands within the members that the request
	// touched is FHIR.
	for _, p := range c.after.Properties {
		form := shapeOf(c.list, p.Name)
		if c.touched(p.Name) && (form == objectShape || form == objectsShape) && !isMember(p.Name, p.Value) {
			return issues.InvalidValue(valueText(p.Value), c.at(p.Name))
		}
	}
	return nil
}

// checkKind: the rules of the item's list.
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

// maxItems bounds each base list; no test patient has more than a handful.
const maxItems = 50

// repeats reports whether the request made the item like another of its list in the
// given members. Items that were alike already are none of its doing.
func (u *update) repeats(c *change, members ...string) bool {
	alike, touched := 0, c.before == nil
	for _, m := range members {
		touched = touched || c.touched(m)
	}
	for _, item := range u.tree.Get(c.list).List() {
		same := item == c.after || c.list == "name" || !isOver(item, u.req.Now) // an address that has ended keeps out no new one
		for _, m := range members {
			same = same && fhir.Equal(item.Get(m), c.after.Get(m))
		}
		if same {
			alike++
		}
	}
	return touched && alike > 1
}

// shape is the form of a member's value.
type shape uint8

const (
	noShape shape = iota
	textShape
	textsShape
	objectShape
	objectsShape
)

// shapeOf returns the form of a member of an item; noShape for one it does not have.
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
	case "name.given", "name.prefix", "name.suffix", "address.line":
		return textsShape
	case "generalPractitioner.identifier", "extension.valueReference", "extension.valueAddress":
		return objectShape
	case "contact.relationship", "contact.telecom":
		return objectsShape
	}
	return noShape
}

// additionalMember refuses a member that an item does not have.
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

// maxMemberBytes bounds a member that has members of its own, since not all of those are looked
// at: fifty contacts with two such are a fifth of what a mutation holds.
const maxMemberBytes = 2 << 10

// isText reports whether v is a text of one line that is not too long.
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

// missing reports the first of the members that c's item lacks, by the request's
// doing.
func (c *change) missing(members ...string) error {
	for _, m := range members {
		if absent(c.after.Get(m)) && (c.whole || c.touched(m)) {
			return issues.MissingValue(c.at(m))
		}
	}
	return nil
}

// checkCode: a member that the request touched has one of the codes.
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

// checkPeriod: a period starts, and does not end before. begun: it has started
// already. An item that came whole without one starts today (contract 1.9.3).
func (u *update) checkPeriod(c *change, begun bool) error {
	if c.whole && c.after.Get("period") == nil {
		c.after.Set("period", fhir.Object("start", u.today.Format("2006-01-02")))
		return nil
	}
	if !c.touched("period") {
		return nil
	}
	period := c.after.Get("period")
	if period == nil {
		return issues.MissingValue(c.at("period"))
	}
	if stray := strayMember(period, "start", "end"); stray != "" {
		return additionalMember(stray)
	}
	start, end := period.Get("start"), period.Get("end")
	if absent(start) {
		return issues.MissingValue(c.at("period/start"))
	}
	from, ok := fhir.ParseDateTime(start.Str())
	if !ok || begun && from.IsFuture(u.req.Now) {
		return issues.InvalidValue(valueText(start), c.at("period/start"))
	}
	if end == nil {
		return nil
	}
	if to, ok := fhir.ParseDateTime(end.Str()); !ok || to.EndsBefore(from) {
		return issues.InvalidValue(valueText(end), c.at("period/end"))
	}
	return nil
}
