package demographics

import (
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
)

// A file is older than the updates that clinicians have made since its source last heard of the patient. A load is
// therefore a three-way merge: a line changes a part of the stored patient only if it differs there from the last line
// that stated that part.

// sentLine is a line as mergeLine needs it.
type sentLine struct {
	patient *fhir.Value
	says    statement
	// fields is 0 for a whole Patient.
	fields fieldSet
	// forced is LineOptions.Force, and is also set for a sandbox's seed.
	forced bool
	// now determines which registration is current.
	now time.Time
}

// mergeLine returns the Patient that results from loading a line onto a stored one, and the parts that it has taken
// from the line. last is what the earlier lines have said. It is pure, but the result shares values with both Patients,
// and may be either of them, changed.
//
// The register and the status of the number are not in a Patient, so the caller must take those parts.
func mergeLine(stored *fhir.Value, last statement, line sentLine) (merged *fhir.Value, changed partSet) {
	held := hashParts(stored).statement(everyPart)
	differs := line.says.differing(&held)
	changed = withWholeAddress(line.says.changedSince(&last), line.says.stated, last.stated, differs)
	if !line.forced {
		changed &^= placeholdersFor(stored, line.patient)
	}
	kept := differs &^ changed & detailParts

	// Decide the statuses before the details change either Patient.
	security, death := stored.Get("meta").Get("security"), fhir.NewObject()
	if changed.has(partSecurity) && (differs.has(partSecurity) || line.fields == 0) {
		security = line.patient.Get("meta").Get("security")
	}
	if changed.has(partDeath) && addsToDeath(deathOfTree(line.patient), deathOfTree(stored)) {
		copyPart(death, line.patient, partDeath)
	} else {
		copyPart(death, stored, partDeath)
	}

	merged = stored
	switch {
	case line.fields != 0:
		line.overlay(stored, changed)
	case kept == 0: // no update needs to be kept
		merged = line.patient
	default:
		line.copyChanges(stored, changed, kept)
	}

	if level := fhir.Object("meta", fhir.Object("security", security)); securityOf(merged) != securityOf(level) {
		replaceField(merged.Get("meta"), "security", security)
	}
	if deathOfTree(merged) != deathOfTree(death) {
		copyPart(merged, death, partDeath)
	}
	assignItemIDs(merged)
	return merged, changed
}

// placeholdersFor returns the parts of a real stored name that a line would replace with a placeholder, such as Baby.
func placeholdersFor(stored, line *fhir.Value) (parts partSet) {
	from, to := usualName(line), usualName(stored)
	replaces := func(sent, held string) bool {
		return matching.IsPlaceholderName(sent) && held != "" && !matching.IsPlaceholderName(held)
	}
	given := func(name *fhir.Value) string { return strings.Join(wordsIn(name.Get("given")), " ") }
	if replaces(given(from), given(to)) {
		parts = 1<<partFirstName | 1<<partMiddleNames
	}
	return parts.with(partSurname, replaces(from.Get("family").Str(), to.Get("family").Str()))
}

// withWholeAddress makes an address change as a whole, because the street of one address and the postcode of another
// are no address. stated and known are the parts that the line and the earlier ones have, and differs those in which
// the line differs from the stored patient.
func withWholeAddress(changed, stated, known, differs partSet) partSet {
	if changed&addressParts == 0 {
		return changed
	}
	// A line that only says more about an address than the earlier ones must not bring it back after a move.
	comparable := stated & known & addressParts
	if changed&comparable == 0 && differs&comparable != 0 {
		return changed &^ addressParts
	}
	return changed | stated&addressParts
}

// addsToDeath reports whether a line's statement about a death says anything that the stored one does not.
func addsToDeath(sent, stored people.Death) bool {
	sameDate := sent.Date == "" || sent.Date == stored.Date || sent.Date == stored.Day()
	return sent.Dead != stored.Dead || !sameDate || sent.Formal && !stored.Formal
}

// copyChanges copies the changed details of a whole Patient into the stored one, which keeps the parts in kept.
func (line sentLine) copyChanges(stored *fhir.Value, changed, kept partSet) {
	if kept&nameParts != 0 {
		line.overlayName(stored, changed)
	}
	for p := range detailParts.all() {
		// An item is copied with its notes, unless an update has changed one of its values.
		values, notes := partSet(1)<<p, partSet(0)
		switch p {
		case partSurname:
			values, notes = nameParts, 1<<partNameNotes
		case partPostcode:
			values, notes = addressParts, 1<<partAddressNotes
		case partHomePhone, partMobilePhone, partWorkPhone, partEmail:
			notes = 1 << partTelecomNotes
		case partPractice:
			notes = 1 << partPracticeNotes
		}
		if changed&(values|notes) != 0 && kept&values == 0 {
			copyPart(stored, line.patient, p)
		}
	}
}

// copyPart replaces the elements and the items of a Patient for which partOf returns p with those of another.
func copyPart(to, from *fhir.Value, p part) {
	for _, element := range slices.Clone(to.Properties) {
		if listKey(element.Name) == "" && partOf(element.Name, nil) == p && from.Get(element.Name) == nil {
			to.Delete(element.Name)
		}
	}
	for _, element := range from.Properties {
		if listKey(element.Name) == "" && partOf(element.Name, nil) == p {
			to.Set(element.Name, element.Value)
		}
	}
	for _, list := range baseLists() {
		copyItems(to, from, list, p)
	}
}

// copyItems is copyPart for one list. The copies take the places and the IDs of the items that they replace.
func copyItems(to, from *fhir.Value, list string, p part) {
	var copies, items []*fhir.Value
	for _, item := range from.Get(list).List() {
		if partOf(list, item) == p {
			item = item.Clone()
			item.Delete("id") // it may be in use
			copies = append(copies, item)
		}
	}
	for _, item := range to.Get(list).List() {
		switch {
		case partOf(list, item) != p:
			items = append(items, item)
		case len(copies) > 0:
			if id := item.Get("id"); id != nil {
				copies[0].SetFirst("id", id)
			}
			items, copies = append(items, copies[0]), copies[1:]
		}
	}
	replaceField(to, list, fhir.NewArray(append(items, copies...)...))
}

// overlay copies the changed details of a line with fields into the stored Patient. Such a line has no notes, so an
// item that already has its values stays as it is.
func (line sentLine) overlay(stored *fhir.Value, changed partSet) {
	line.overlayName(stored, changed)
	for _, element := range [...]string{"gender", "birthDate"} {
		if changed.has(partOf(element, nil)) {
			replaceField(stored, element, line.patient.Get(element))
		}
	}
	if changed&addressParts != 0 {
		line.overlayAddress(stored)
	}
	for _, p := range [...]part{partHomePhone, partMobilePhone, partWorkPhone, partEmail} {
		if changed.has(p) {
			line.overlayTelecom(stored, p)
		}
	}
	if changed.has(partPractice) && practiceOf(stored, line.now) != practiceOf(line.patient, line.now) {
		copyPart(stored, line.patient, partPractice)
	}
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

// editItem calls change with the item of a Patient's list that has the given use, or with a new one. change reports
// whether it has changed the item, which is dropped if it then has none of contents.
func editItem(patient *fhir.Value, list, use string, contents []string, change func(item *fhir.Value) bool) {
	items := slices.Clone(patient.Get(list).List())
	item := ofUse(items, use)
	if item == nil {
		item = fhir.Object("use", use)
		items = slices.Insert(items, 0, item)
	}
	if !change(item) {
		return
	}
	item.Delete("text")
	if !slices.ContainsFunc(contents, func(name string) bool { return item.Get(name) != nil }) {
		items = slices.DeleteFunc(items, func(other *fhir.Value) bool { return other == item })
	}
	replaceField(patient, list, fhir.NewArray(items...))
}

func (line sentLine) overlayName(stored *fhir.Value, changed partSet) {
	from := usualName(line.patient)
	editItem(stored, "name", "usual", []string{"family", "given"}, func(name *fhir.Value) (edited bool) {
		for _, field := range [...]struct {
			part part
			name string
		}{{partSurname, "family"}, {partTitle, "prefix"}, {partSuffix, "suffix"}} {
			if changed.has(field.part) && replaceField(name, field.name, from.Get(field.name)) {
				edited = true
			}
		}
		if given := line.givenNames(name, changed); !slices.Equal(given, wordsIn(name.Get("given"))) {
			edited = replaceField(name, "given", listOf(given))
		}
		return edited
	})
}

// givenNames returns the given names of a stored name after the load.
func (line sentLine) givenNames(stored *fhir.Value, changed partSet) []string {
	first, middle := splitGiven(stored)
	sentFirst, sentMiddle := splitGiven(usualName(line.patient))
	if line.fields.hasOnlyMiddleNames() {
		sentMiddle = wordsIn(usualName(line.patient).Get("given"))
	}
	// A source without a field for middle names may have only some of them.
	hasAll := line.fields == 0 || line.fields.has(FieldMiddleNames)
	if changed.has(partMiddleNames) && (hasAll || !hasPrefix(middle, sentMiddle)) {
		middle = sentMiddle
	}
	switch {
	case !changed.has(partFirstName) || sentFirst == first:
	case sentFirst == "": // the first middle name would be taken for the first name
		return nil
	case line.says.stated.has(partMiddleNames):
		first = sentFirst
	default: // the patient may now go by a middle name
		first, middle = sentFirst, slices.DeleteFunc(middle, func(word string) bool { return word == sentFirst })
	}
	if first == "" {
		return middle
	}
	return append([]string{first}, middle...)
}

func hasPrefix(texts, prefix []string) bool {
	return len(prefix) <= len(texts) && slices.Equal(texts[:len(prefix)], prefix)
}

func (line sentLine) overlayAddress(stored *fhir.Value) {
	from := ofUse(line.patient.Get("address").List(), "home")
	editItem(stored, "address", "home", []string{"line", "postalCode"}, func(home *fhir.Value) bool {
		lines := line.addressLines(home, from)
		newLines := !slices.Equal(lines, textsIn(home.Get("line")))
		newPostcode := line.says.stated.has(partPostcode) && postcodeOf(from) != postcodeOf(home)
		if newLines {
			replaceField(home, "line", listOf(lines))
		}
		if newPostcode {
			replaceField(home, "postalCode", from.Get("postalCode"))
		}
		// The keys and dates of the former address would be wrong for this one, as would the town of other lines.
		if newLines || newPostcode {
			home.Delete("extension")
			home.Delete("period")
		}
		if newLines && newPostcode {
			for _, name := range [...]string{"city", "district", "state", "country"} {
				home.Delete(name)
			}
		}
		return newLines || newPostcode
	})
}

func postcodeOf(address *fhir.Value) string {
	return normalisePostcode(address.Get("postalCode").Str())
}

// addressLines returns the lines of the stored home address after the load of the line's address, from. A line without
// the town keeps the stored lines after its own, unless the patient has moved.
func (line sentLine) addressLines(home, from *fhir.Value) []string {
	stored, sent := textsIn(home.Get("line")), textsIn(from.Get("line"))
	switch {
	case line.says.stated&lineParts == 0:
		return stored
	case line.says.stated&lineParts == lineParts:
		return sent
	}
	var said []string // one cell may hold several lines
	for piece := range strings.SplitSeq(strings.Join(sent, ","), ",") {
		said = append(said, strings.TrimSpace(piece))
	}
	isNew := func(text string) bool { return !slices.Contains(stored, text) }
	isSaid := func(text string) bool { return slices.Contains(said, text) }
	was, is := postcodeOf(home), postcodeOf(from)
	switch {
	case was != "" && is != "" && was != is:
		return sent
	case !slices.ContainsFunc(sent, isNew), !slices.ContainsFunc(said, isNew):
		return stored
	}
	// Without a postcode to compare, a single new line is a correction, and a new street with a new town is a move.
	samePlace := was == is && is != "" || slices.ContainsFunc(stored, isSaid) || is == "" && len(said) == 1
	if !samePlace {
		return sent
	}
	return append(sent, slices.DeleteFunc(stored[min(len(said), len(stored)):], isSaid)...)
}

// overlayTelecom copies the contact points of one part.
func (line sentLine) overlayTelecom(stored *fhir.Value, p part) {
	isAmong := func(points []*fhir.Value, point *fhir.Value) bool {
		value := withoutSpaces(point.Get("value").Str())
		return slices.ContainsFunc(points, func(other *fhir.Value) bool {
			return partOf("telecom", other) == p && withoutSpaces(other.Get("value").Str()) == value
		})
	}
	sent := line.patient.Get("telecom").List()
	points := slices.DeleteFunc(slices.Clone(stored.Get("telecom").List()), func(point *fhir.Value) bool {
		return partOf("telecom", point) == p && !isAmong(sent, point)
	})
	for _, point := range sent {
		if partOf("telecom", point) == p && !isAmong(points, point) {
			point.Delete("id") // it may be in use
			points = append(points, point)
		}
	}
	replaceField(stored, "telecom", fhir.NewArray(points...))
}
