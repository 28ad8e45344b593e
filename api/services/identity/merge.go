package identity

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// merge plans Patient/$merge. Repeating an existing merge only makes it the back office's decision.
func (p *planner) merge(ctx context.Context) error {
	op := &p.op
	op.Kind, op.Number, op.Other = kindMerge, p.in.number("source-patient"), p.in.number("target-patient")
	result := p.in.patient("result-patient")
	if err := p.in.finish(); err != nil {
		return err
	}
	if op.Number == op.Other {
		return rest.BusinessRule("The source and the target are the same NHS number")
	}
	source, err := p.readValid(ctx, op.Number, "source-patient")
	if err != nil {
		return err
	}
	target, err := p.readValid(ctx, op.Other, "target-patient")
	if err != nil {
		return err
	}
	op.Into, op.Dead = source[0].Into, people.DeathOf(target[0].patient).Dead
	op.Security = source.strictest().Stricter(target.strictest())
	switch {
	case target[0].Into != "":
		return mergedAlready("target-patient")
	case op.Into == op.Other:
		p.warnings = append(p.warnings, "The source is already merged into the target")
	case op.Into != "":
		return mergedAlready("source-patient")
	case people.DeathOf(source[0].patient).Dead != op.Dead:
		return rest.BusinessRule("Only one of the two records has a death, so they may be two people. " +
			"Record the death on both, or withdraw it, and then merge them")
	case len(op.Locks) > people.MaxMerged || source.depth()+2 >= people.MaxHops:
		return rest.BusinessRule(fmt.Sprintf("A patient can have at most %d NHS numbers, in chains of at most %d merges",
			people.MaxMerged, people.MaxHops-2))
	}
	if source.differsFrom(target) {
		p.warnings = append(p.warnings, "The back office has recorded that these are two people")
	}
	p.compare(source[0], target[0])
	if result != nil { // FHIR's form has the target's ID and identifiers, which do not change
		if id := result.Get("id").Str(); id != "" && id != string(op.Other) {
			return rest.Invalid("The id of result-patient must be the target's NHS number")
		}
		for _, element := range [...]string{"id", "meta", "identifier", "link"} {
			result.Delete(element)
		}
	}
	op.OtherDetails, err = p.details(ctx, result, target[0].patient)
	return err
}

// depth returns the length of the longest chain of merges.
func (p person) depth() (longest int) {
	into := map[fhir.Number]fhir.Number{}
	for _, n := range p {
		into[n.Number] = n.Into
	}
	for _, n := range p {
		hops := 0
		for at := n.Into; at != "" && hops < people.MaxHops; at = into[at] {
			hops++
		}
		longest = max(longest, hops)
	}
	return longest
}

// compare notes what a preview says about the two records of a merge. It compares only what the caller may see.
func (p *planner) compare(source, target number) {
	if p.op.Security != target.Security {
		p.warnings = append(p.warnings, "The target takes the source's restriction")
	}
	if p.op.Security == people.VeryRestricted {
		return
	}
	a, b, now := people.DemographicsOf(source.patient), people.DemographicsOf(target.patient), p.env.Now()
	contactsA, contactsB := people.ContactsOf(source.patient, now), people.ContactsOf(target.patient, now)
	for _, element := range [...]struct {
		name      string
		a, b      any
		locatable bool
	}{
		{"name", append(a.Given, a.Family), append(b.Given, b.Family), false},
		{"gender", a.Gender, b.Gender, false},
		{"birthDate", a.Birth, b.Birth, false},
		{"deceasedDateTime", people.DeathOf(source.patient).Day(), people.DeathOf(target.patient).Day(), false},
		{"address", append(a.Lines, a.Postcode), append(b.Lines, b.Postcode), true},
		{"telecom", append(contactsA.Phones, contactsA.Email), append(contactsB.Phones, contactsB.Email), true},
		{"generalPractitioner", people.CurrentPractice(source.patient, now), people.CurrentPractice(target.patient, now), true},
	} {
		if (!element.locatable || p.op.Security == people.Unrestricted) && !reflect.DeepEqual(element.a, element.b) {
			p.differences = append(p.differences, element.name)
		}
	}
	p.compareNeeds(source.patient, target.patient)
}

// compareNeeds notes the source's needs and preferences that the target lacks, and that the merge would therefore hide.
func (p *planner) compareNeeds(source, target []byte) {
	for _, element := range [...]struct {
		name, path string
		redacted   bool
	}{
		{"communication", `extension.#(url%"*-NHSCommunication").extension`, false},
		{"communication", `extension.#(url%"*/patient-interpreterRequired").valueBoolean`, false},
		{"communication", "communication", true},
		{"contactPreference", `extension.#(url%"*-ContactPreference").extension`, false},
	} {
		a, b := gjson.GetBytes(source, element.path), gjson.GetBytes(target, element.path)
		visible := !element.redacted || p.op.Security == people.Unrestricted
		if visible && a.Exists() && !reflect.DeepEqual(a.Value(), b.Value()) && !slices.Contains(p.differences, element.name) {
			p.differences = append(p.differences, element.name)
		}
	}
}

func (p procedure) mergeSteps() []step {
	correct := func(tx *txn.Tx, now time.Time) error {
		return p.Patients.Correct(tx, decodeOptional(p.op.OtherDetails), false, now)
	}
	return []step{{stepCommit, p.commitMerge}, p.once("correct", correct, p.op.Other), p.settle()}
}

// commitMerge records the merge with the target, and then commits it under the source. Both transactions check the
// death. One that the target gets in between counts as a death after the merge.
func (p procedure) commitMerge(ctx context.Context) error {
	op := p.op
	return p.Patients.Merge(op.Number, op.Other, p.env.Now(), func(subject record.Subject, fn txn.Func) error {
		name, into := "", fhir.Number("")
		if subject == record.Subject(op.Number) {
			name, into = stepCommit, op.Into
		}
		return p.store.Update(ctx, subject, p.locked(name, func(tx *txn.Tx) error {
			err := requireAsPlanned(tx, into)
			if err == nil && into == "" {
				err = op.requireDeath(tx)
			}
			if err != nil {
				return err
			}
			if name == stepCommit {
				people.Decision{Kind: people.DecidedMerge, Other: op.Other}.Put(tx)
			}
			return fn(tx)
		}))
	})
}

// unmerge plans Patient/$unmerge.
func (p *planner) unmerge(ctx context.Context) error {
	op := &p.op
	op.Kind, op.Number = kindUnmerge, p.in.number("patient")
	own, others := p.in.patient("patient-details"), p.in.patient("survivor-details")
	if err := p.in.finish(); err != nil {
		return err
	}
	all, err := p.read(ctx, op.Number, "patient")
	if err != nil {
		return err
	}
	survivor := all.survivor()
	if op.Into = all[0].Into; op.Into == "" {
		return rest.BusinessRule("The NHS number is not merged into another")
	}
	if survivor.Known && !survivor.Invalidated {
		op.Other = survivor.Number
	} else if others != nil {
		return rest.BusinessRule("There is no valid surviving record to correct")
	}
	op.Security = all.strictest()
	var othersErr error
	op.Details, err = p.details(ctx, own, all[0].patient)
	op.OtherDetails, othersErr = p.details(ctx, others, survivor.patient)
	if err = cmp.Or(err, othersErr); err != nil {
		return err
	}
	if people.DeathOf(survivor.patient).Dead && !people.DeathOf(all[0].patient).Dead {
		p.warnings = append(p.warnings, "The surviving record has a death: check which of the two patients died")
	}
	for _, patient := range [...][]byte{all[0].patient, survivor.patient, op.Details, op.OtherDetails} {
		p.involve(people.CurrentPractice(patient, p.env.Now()))
	}
	return p.involvePracticesSinceMerge(ctx)
}

// Limits on the practices that an unmerge notifies, and on the versions of the survivor in which it looks for them.
const maxPractices, maxVersions = 32, 1000

func (p *planner) involve(practice string) {
	if practice != "" && len(p.op.Practices) < maxPractices && !slices.Contains(p.op.Practices, practice) {
		p.op.Practices = append(p.op.Practices, practice)
	}
}

// involvePracticesSinceMerge adds the practices with which the survivor was registered during the merge.
func (p *planner) involvePracticesSinceMerge(ctx context.Context) error {
	var merge people.Merge
	err := p.store.View(ctx, record.Subject(p.op.Number), func(r record.Reader) (err error) {
		merge, err = people.MergeOf(r, p.op.Number)
		return err
	})
	if err != nil || p.op.Other == "" {
		return err
	}
	return p.store.View(ctx, record.Subject(p.op.Other), func(r record.Reader) error {
		seen := 0
		for rec, err := range r.History(people.Key(p.op.Other)) {
			if err != nil {
				return err
			}
			p.involve(people.CurrentPractice(rec.Body, time.UnixMicro(max(rec.Time, merge.At))))
			if seen++; rec.Time < merge.At || seen == maxVersions {
				break
			}
		}
		return nil
	})
}

// unmergeSteps keeps a restriction with both patients, because nothing says which of them it was meant for.
func (p procedure) unmergeSteps() []step {
	op := p.op
	var survivor reading
	separate := func(tx *txn.Tx, now time.Time) error {
		if err := requireAsPlanned(tx, op.Into); err != nil {
			return err
		}
		people.Decision{Kind: people.DecidedUnmerge, Other: op.Into}.Put(tx)
		if op.Other != "" {
			p.noteNotDuplicate(tx, op.Other)
		}
		notice{Code: noticeUnmerge, Practices: op.Practices, Other: op.Other}.emit(tx)
		return p.Patients.Unmerge(tx, decodeOptional(op.Details), op.Security, survivor.version, now)
	}
	correct := func(tx *txn.Tx, now time.Time) error {
		p.noteNotDuplicate(tx, op.Number)
		return p.Patients.Correct(tx, decodeOptional(op.OtherDetails), true, now)
	}
	commit := func(ctx context.Context) (err error) {
		if survivor, err = readUnder(ctx, p.store, op.Into); err != nil {
			return err
		}
		return p.once(stepCommit, separate, op.Number).run(ctx)
	}
	steps := []step{{stepCommit, commit}}
	if op.Other != "" {
		steps = append(steps, p.once("correct", correct, op.Other))
	}
	return append(steps, p.settle())
}
