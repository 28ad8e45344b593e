package demographics

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
)

// CheckHomeAddress applies the rules of a PATCH to a new home address, and returns a copy without blank lines. Unlike a
// PATCH, it takes the last of three lines as the town even if an earlier one is blank.
func CheckHomeAddress(address *fhir.Value, now time.Time) (*fhir.Value, error) {
	if !isObject(address) {
		return nil, issues.MissingValue("address")
	}
	if use := address.Get("use"); use != nil && use.Str() != "home" {
		return nil, issues.InvalidValue(valueText(use), "address/use")
	}
	checked := homeAddress(address, now)
	if lines := checked.Get("line"); len(lines.List()) == townLine-1 && !isBlankLine(lines.At(townLine-2)) {
		dropBlankStrings(checked, "line")
	}
	u := update{req: PatchRequest{Now: now}}
	if err := u.checkItem(&change{list: "address", path: "address", after: checked, whole: true}); err != nil {
		return nil, err
	}
	address = address.Clone()
	dropBlankStrings(address, "line")
	dropEmptyMembers(address)
	return address, nil
}

// homeAddress returns a copy of an address as a new home address, which by default starts today.
func homeAddress(address *fhir.Value, now time.Time) *fhir.Value {
	address = address.Clone()
	address.Delete("id")
	address.Set("use", fhir.NewString("home"))
	if address.Get("period") == nil {
		address.Set("period", periodFrom(now))
	}
	return address
}

func periodFrom(now time.Time) *fhir.Value {
	return fhir.Object("start", calendar.DayOf(now).String())
}

// ChangePractice registers the transaction's patient with a practice from today. If address is not nil, it must come from
// CheckHomeAddress, and replaces the home address. The new version has the events and history of the same PATCH.
func ChangePractice(tx *txn.Tx, practice string, address *fhir.Value, now time.Time, random io.Reader) error {
	n := fhir.Number(tx.Subject())
	rec, _, err := person(tx.Get(people.Key(n)))
	if err != nil {
		return err
	}
	tree, err := fhir.ParseJSON(rec.Body)
	if err != nil {
		return fmt.Errorf("demographics: stored Patient: %w", err)
	}
	canonicalURLs(tree)
	u := update{req: PatchRequest{Now: now, NewID: newIDs(random)}, tree: tree, before: tree.Clone()}
	registration := fhir.Object("type", "Organization",
		"identifier", fhir.Object("system", rest.OrganisationSystem, "value", practice, "period", periodFrom(now)))
	tree.Set("generalPractitioner", fhir.Array(registration))
	u.changes = []change{{list: "generalPractitioner", after: registration}}
	if address != nil {
		address = homeAddress(address, now)
		isHome := func(a *fhir.Value) bool { return a.Get("use").Str() == "home" }
		others := slices.DeleteFunc(tree.Get("address").List(), isHome)
		tree.Set("address", fhir.NewArray(slices.Insert(others, 0, address)...))
		u.changes = append(u.changes, change{list: "address", after: address})
	}
	if err := u.assignItemIDs(); err != nil {
		return err
	}
	meta, version := cmp.Or(tree.Get("meta"), fhir.NewObject()), tx.NextVersion(rec.Key, rec.Version)
	meta.Set("versionId", fhir.NewString(strconv.FormatUint(version, 10)))
	tree.Set("meta", meta)
	tx.Emit(facts(n, version, u.before, tree, people.Status{}, people.Status{}, now, nil)...)
	_, err = u.req.decide(tx, n, rec, tree.JSON())
	return err
}
