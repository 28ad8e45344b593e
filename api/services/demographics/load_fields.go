package demographics

import (
	"fmt"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/storage/record"
)

// Field names a part of a patient that a line can state by itself, in pds.fields.
type Field string

// The fields. The parts of a name are those of the usual name, and the parts of an address those of the home address.
const (
	FieldTitle       Field = "title"
	FieldFirstName   Field = "firstName"
	FieldMiddleNames Field = "middleNames"
	FieldSurname     Field = "surname"
	FieldSuffix      Field = "suffix"
	FieldGender      Field = "gender"
	FieldBirthDate   Field = "birthDate"
	// FieldAddress is all the lines of the address, and FieldStreet only the first ones.
	FieldAddress     Field = "address"
	FieldStreet      Field = "street"
	FieldPostcode    Field = "postcode"
	FieldHomePhone   Field = "homePhone"
	FieldMobilePhone Field = "mobilePhone"
	FieldWorkPhone   Field = "workPhone"
	FieldEmail       Field = "email"
	FieldPractice    Field = "practice"
)

// allFields lists the fields in the order of their bits in a fieldSet, which is stored.
var allFields = [...]Field{
	FieldTitle, FieldFirstName, FieldMiddleNames, FieldSurname, FieldSuffix, FieldGender, FieldBirthDate, FieldAddress,
	FieldStreet, FieldPostcode, FieldHomePhone, FieldMobilePhone, FieldWorkPhone, FieldEmail, FieldPractice,
}

// fieldSet is a set of fields. As the fields that a line states, zero means the whole record.
type fieldSet uint32

const (
	// statusFields stands for the death, the confidentiality and the status of the number, which any line may state.
	statusFields fieldSet = 1 << 30
	everyField   fieldSet = 1<<32 - 1
)

func setOf(fields ...Field) (set fieldSet) {
	for _, f := range fields {
		set |= 1 << slices.Index(allFields[:], f)
	}
	return set
}

func (set fieldSet) has(f Field) bool { return set&setOf(f) != 0 }

// overlaps reports whether a line that states the set may have stated one of the changed fields.
func (set fieldSet) overlaps(changed fieldSet) bool {
	if set == 0 {
		return changed != 0
	}
	return (set|statusFields)&changed != 0
}

// readFields parses pds.fields.
func (s *Seed) readFields(pds *fhir.Value) error {
	list := pds.Get("fields")
	if list == nil {
		return nil
	}
	if !isArray(list) || len(list.Items) == 0 {
		return seedError(list, "pds/fields")
	}
	for i, item := range list.Items {
		f := Field(item.Str())
		if !slices.Contains(allFields[:], f) {
			return seedError(item, indexed("pds/fields", i))
		}
		s.fields |= setOf(f)
	}
	for _, name := range [...]string{"history", "hidden"} { // such a line keeps the stored ones
		if pds.Get(name) != nil {
			return issues.AdditionalProperties(name)
		}
	}
	s.keepsMerge = true
	return nil
}

// overlay copies the fields that a line states into a stored Patient. An item that already has the line's values stays
// as it is, with its ID, period and extensions.
type overlay struct {
	stored, line    *fhir.Value
	stated, changed fieldSet
}

// onto returns the seed of the whole patient that results from laying the seed's fields and statuses over the stored
// Patient old, with the fields that this changes. The seed must have come from withStatuses.
func (s Seed) onto(old, oldRegister record.Record) (_ Seed, changed fieldSet, err error) {
	body := s.body(1)
	o := overlay{stated: s.fields}
	if o.line, err = fhir.ParseJSON(body); err != nil {
		return s, 0, fmt.Errorf("demographics: seed: %w", err)
	}
	if o.stored, err = fhir.ParseJSON(old.Body); err != nil {
		return s, 0, fmt.Errorf("demographics: stored Patient: %w", err)
	}
	deathFrom := s.register.DeathFrom
	if s.register, err = DecodeRegister(oldRegister.Body); err != nil {
		return s, 0, err
	}
	s.register.DeathFrom = deathFrom

	o.name()
	o.element(FieldGender, "gender")
	o.element(FieldBirthDate, "birthDate")
	o.address()
	o.telecom(FieldHomePhone, "phone", "home", "")
	o.telecom(FieldMobilePhone, "phone", "mobile")
	o.telecom(FieldWorkPhone, "phone", "work")
	o.telecom(FieldEmail, "email", "home", "")
	if people.CurrentPractice(old.Body, s.now) != people.CurrentPractice(body, s.now) {
		o.element(FieldPractice, "generalPractitioner")
	}
	o.death(people.DeathOf(old.Body), people.DeathOf(body))
	if security := securityOf(o.line); security != securityOf(o.stored) {
		o.stored.Get("meta").Set("security", securityLabel(people.Security(security[0])))
		o.changed |= statusFields
	}
	if o.changed != 0 {
		assignItemIDs(o.stored)
	}
	s.write(o.stored)
	return s, o.changed, nil
}

// replaceField sets a field of an object, or removes it if value is absent, and reports whether that is a change.
func replaceField(object *fhir.Value, name string, value *fhir.Value) bool {
	was := object.Get(name)
	if absent(was) && absent(value) || fhir.Equal(was, value) {
		return false
	}
	object.Delete("_" + name) // its extensions describe the former value
	if absent(value) {
		object.Delete(name)
	} else {
		object.Set(name, value)
	}
	return true
}

// element copies a top-level field.
func (o *overlay) element(f Field, name string) {
	if !o.stated.has(f) {
		return
	}
	value := o.line.Get(name)
	for _, item := range value.List() {
		item.Delete("id") // it may be in use
	}
	if replaceField(o.stored, name, value) {
		o.changed |= setOf(f)
	}
}

// edit calls change with the stored item of a list that has the given use, or with a new one, and with the line's,
// which may be nil. change returns the fields that it has changed. The item is dropped if it then has none of contents.
func (o *overlay) edit(list, use string, contents []string, change func(item, from *fhir.Value) fieldSet) {
	items := slices.Clone(o.stored.Get(list).List())
	item := ofUse(items, use)
	if item == nil {
		item = fhir.Object("use", use)
		items = slices.Insert(items, 0, item)
	}
	changed := change(item, ofUse(o.line.Get(list).List(), use))
	if changed == 0 {
		return
	}
	o.changed |= changed
	item.Delete("text")
	if !slices.ContainsFunc(contents, func(name string) bool { return item.Get(name) != nil }) {
		items = slices.DeleteFunc(items, func(other *fhir.Value) bool { return other == item })
	}
	o.setList(list, items)
}

func (o *overlay) setList(name string, items []*fhir.Value) {
	if len(items) == 0 {
		o.stored.Delete(name)
		return
	}
	o.stored.Set(name, fhir.NewArray(items...))
}

func (o *overlay) name() {
	o.edit("name", "usual", []string{"family", "given"}, func(name, from *fhir.Value) (changed fieldSet) {
		for _, part := range [...]struct {
			field Field
			name  string
		}{{FieldSurname, "family"}, {FieldTitle, "prefix"}, {FieldSuffix, "suffix"}} {
			if o.stated.has(part.field) && replaceField(name, part.name, from.Get(part.name)) {
				changed |= setOf(part.field)
			}
		}
		stored := wordsIn(name.Get("given"))
		if given := o.givenNames(stored, wordsIn(from.Get("given"))); !slices.Equal(given, stored) {
			replaceField(name, "given", listOf(given))
			changed |= setOf(FieldFirstName, FieldMiddleNames)
		}
		return changed
	})
}

// givenNames returns the given names after the load. Without middle names of its own, a source may write the first name
// alone, or all of the given names.
func (o *overlay) givenNames(stored, sent []string) []string {
	first, middle := o.stated.has(FieldFirstName), o.stated.has(FieldMiddleNames)
	switch {
	case !first && !middle:
		return stored
	case !first:
		return slices.Concat(stored[:min(1, len(stored))], sent)
	case middle, len(sent) == 0, len(stored) == 0:
		return sent
	case len(sent) <= len(stored) && slices.Equal(sent, stored[:len(sent)]):
		return stored
	case len(sent) > 1:
		return sent
	}
	isSent := func(word string) bool { return word == sent[0] }
	return slices.Concat(sent, slices.DeleteFunc(slices.Clone(stored[1:]), isSent))
}

func (o *overlay) address() {
	hasLines := o.stated.has(FieldAddress) || o.stated.has(FieldStreet)
	o.edit("address", "home", []string{"line", "postalCode"}, func(home, from *fhir.Value) (changed fieldSet) {
		// A source without a field for the postcode may have it at the end of a line.
		postcode := from.Get("postalCode")
		statesPostcode := o.stated.has(FieldPostcode) || hasLines && postcode != nil
		if statesPostcode && normalisePostcode(postcode.Str()) != normalisePostcode(home.Get("postalCode").Str()) {
			replaceField(home, "postalCode", postcode)
			changed |= setOf(FieldPostcode)
		}
		stored, lines := textsIn(home.Get("line")), textsIn(from.Get("line"))
		switch {
		case !hasLines:
			lines = stored
		case o.stated.has(FieldAddress), len(lines) == 0, changed != 0: // another postcode is not in the stored town
		case !slices.ContainsFunc(lines, func(line string) bool { return !slices.Contains(stored, line) }):
			lines = stored
		default:
			lines = append(lines, stored[min(len(lines), len(stored)):]...)
		}
		if !slices.Equal(lines, stored) {
			replaceField(home, "line", listOf(lines))
			changed |= setOf(FieldAddress, FieldStreet)
		}
		// The keys and dates of the former address would be wrong for this one, as would the town of other lines.
		if changed != 0 {
			home.Delete("extension")
			home.Delete("period")
		}
		if changed == setOf(FieldAddress, FieldStreet, FieldPostcode) {
			for _, name := range [...]string{"city", "district", "state", "country"} {
				home.Delete(name)
			}
		}
		return changed
	})
}

// telecom copies the contact points that have the given system and one of the uses.
func (o *overlay) telecom(f Field, system string, uses ...string) {
	if !o.stated.has(f) {
		return
	}
	isStated := func(point *fhir.Value) bool {
		return point.Get("system").Str() == system && slices.Contains(uses, point.Get("use").Str())
	}
	isAmong := func(points []*fhir.Value, point *fhir.Value) bool {
		value := strings.ReplaceAll(point.Get("value").Str(), " ", "")
		return slices.ContainsFunc(points, func(other *fhir.Value) bool {
			return isStated(other) && strings.ReplaceAll(other.Get("value").Str(), " ", "") == value
		})
	}
	stored, sent := o.stored.Get("telecom").List(), o.line.Get("telecom").List()
	points := slices.DeleteFunc(slices.Clone(stored), func(point *fhir.Value) bool {
		return isStated(point) && !isAmong(sent, point)
	})
	for _, point := range sent {
		if isStated(point) && !isAmong(points, point) {
			point.Delete("id") // it may be in use
			points = append(points, point)
		}
	}
	if !slices.Equal(points, stored) {
		o.setList("telecom", points)
		o.changed |= setOf(f)
	}
}

// death copies the line's death, unless the stored one says as much.
func (o *overlay) death(stored, sent people.Death) {
	sameDate := sent.Date == "" || sent.Date == stored.Date || sent.Date == stored.Day()
	if stored.Dead == sent.Dead && sameDate && (stored.Formal || !sent.Formal) {
		return
	}
	canonicalURLs(o.stored)
	o.stored.Delete("deceasedBoolean")
	replaceField(o.stored, "deceasedDateTime", o.line.Get("deceasedDateTime"))
	former := deathNotification(o.stored)
	extensions := slices.DeleteFunc(o.stored.Get("extension").List(), func(e *fhir.Value) bool { return e == former })
	if notification := deathNotification(o.line); notification != nil {
		extensions = append(extensions, notification)
	}
	o.setList("extension", extensions)
	o.changed |= statusFields
}

// textsIn returns the strings of a list, which may be nil.
func textsIn(list *fhir.Value) (texts []string) {
	for _, item := range list.List() {
		texts = append(texts, item.Str())
	}
	return texts
}

func wordsIn(list *fhir.Value) []string { return strings.Fields(strings.Join(textsIn(list), " ")) }

func listOf(texts []string) *fhir.Value {
	list := fhir.NewArray()
	for _, text := range texts {
		list.Items = append(list.Items, fhir.NewString(text))
	}
	return list
}
