package bulk

import (
	"context"
	"errors"
	"slices"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// delta describes how one member's resources relate to the export at _since.
type delta struct {
	// held is set if the client may hold resources of the person, under any of the person's numbers.
	held bool
	// resend is set if unchanged records are exported too: the person has joined, or a merge or a change of
	// confidentiality has altered how the records are shown.
	resend bool
	// redacted is set if a change of confidentiality may have hidden what a filter matched.
	redacted bool
}

// deltaOf compares a member with the state at _since. was is true if the surviving number was a member then.
func (x *exporter) deltaOf(ctx context.Context, r record.Reader, p *person, was bool) (d delta, err error) {
	d = delta{held: was, resend: !was || x.isNew(p.merged)}
	if x.Since.IsZero() {
		return d, nil
	}
	if !was {
		if d.held, err = x.wasMergedIntoMember(ctx, r, p); err != nil {
			return d, err
		}
	}
	if was && p.known && x.isNew(p.own) {
		then, _, err := x.versionAtSince(r, p.own)
		if err != nil {
			return d, err
		}
		security := people.Unrestricted
		if standing, err := people.AccessStatusOf(then); then.Version != 0 && err == nil {
			security = standing.Security
		}
		d.redacted = security != p.standing.Security
		d.resend = d.resend || d.redacted
	}
	for _, n := range p.numbers[1:] {
		// The Patient of a merged number changes with the merge, also if it was merged into another merged number.
		err := p.view(ctx, record.Subject(n), func(r record.Reader) error {
			patient, found, err := r.Get(people.Key(n))
			if !found || !x.isNew(patient) {
				return err
			}
			held, err := x.mayHaveBeenMember(ctx, n)
			d.held, d.resend = d.held || held, true
			return err
		})
		if err != nil {
			return d, err
		}
	}
	return d, nil
}

// mayHaveBeenMember looks up a number that is not the walk's current one, following the merges that were in effect at
// _since. It returns true if the members at that time are unknown.
func (x *exporter) mayHaveBeenMember(ctx context.Context, n fhir.Number) (bool, error) {
	if x.before == nil {
		return true, nil
	}
	survivor, err := x.survivorAtSince(ctx, n)
	if err != nil {
		return false, err
	}
	reader := memberReader{of: x.before.of, view: x.before.view}
	member, _, err := reader.has(ctx, survivor.number)
	return member, err
}

// versionAtSince returns the version of a record that was visible at _since. Its Version is 0 if there was none. known
// is false if that version has been garbage collected. Patients and vaccinations keep all their versions.
func (x *exporter) versionAtSince(r record.Reader, now record.Record) (then record.Record, known bool, err error) {
	if !x.isNew(now) {
		return now, true, nil
	}
	oldest := now.Version
	for rec, err := range r.History(now.Key) {
		if err != nil || !x.isNew(rec) {
			return rec, true, err
		}
		oldest = rec.Version
	}
	return record.Record{}, oldest == 1, nil
}

// exportMember writes a member's changed resources to the output, and deletes those that the client must drop.
func (x *exporter) exportMember(ctx context.Context, r record.Reader, p *person, was bool) error {
	d, err := x.deltaOf(ctx, r, p, was)
	if err != nil {
		return err
	}
	// A Patient can start or stop matching an age filter without any write.
	ages := was && slices.ContainsFunc(x.filters, func(f filter) bool { return f.byAge })
	examine := func(rec record.Record) bool {
		return x.isBeforeUntil(rec) && (d.resend || x.isNew(rec) || ages && rec.Key.Table == record.Demographics)
	}
	settled, exported := map[[2]string]bool{}, false
	var unmatched []unmatchedResource
	err = x.each(ctx, p, x.wants, examine, func(one service.Resource, rec record.Record) {
		switch {
		case one.Body == nil:
			if !d.held || !x.isNew(rec) {
				return
			}
			x.delete(one)
		case !x.matchesTypeFilters(one, x.Moment.Time):
			if d.held {
				unmatched = append(unmatched, unmatchedResource{service.Resource{Type: one.Type, ID: one.ID}, rec.Key})
			}
			return
		case d.resend || x.isNew(rec) || !x.matchesTypeFilters(one, x.Since):
			one.Body, exported = people.WithSurvivingNumber(one.Body, p.numbers), true
			x.files.add(outputList, one.Type, x.shaped(one, p.number))
		}
		if d.held {
			settled[[2]string{one.Type, one.ID}] = true
		}
	})
	x.members.add(p.number, exported)
	if err != nil || !d.held {
		return err
	}
	for _, one := range unmatched {
		matched, err := x.matchedAtSince(ctx, p, one)
		if err != nil {
			return err
		}
		if matched || d.redacted && one.Type != "Patient" && x.filtersContent(one.Type) {
			x.delete(one.Resource)
			settled[[2]string{one.Type, one.ID}] = true
		}
	}
	return x.deleteRemoved(ctx, p, settled)
}

// unmatchedResource identifies a resource that matches no _typeFilter now, and its record.
type unmatchedResource struct {
	service.Resource
	key record.Key
}

// matchedAtSince reports whether a resource matched a _typeFilter at _since. It returns true if the version of that time
// is no longer readable: deleting a resource that the client never had is harmless, and leaving a stale one is not.
func (x *exporter) matchedAtSince(ctx context.Context, p *person, one unmatchedResource) (matched bool, err error) {
	source := x.server.sources[slices.IndexFunc(x.server.sources, func(s service.ExportSpec) bool { return s.Table == one.key.Table })]
	err = p.view(ctx, one.key.Subject, func(r record.Reader) error {
		now, _, err := r.Get(one.key)
		if err != nil {
			return err
		}
		then, known, err := x.versionAtSince(r, now)
		matched = !known
		if err != nil || then.Version == 0 {
			return err
		}
		// An old version may refer to other records that are gone.
		all, unreadable := x.visible(source, r, then, p, x.wants)
		matched = unreadable != nil || slices.ContainsFunc(all, func(old service.Resource) bool {
			return old.Type == one.Type && old.ID == one.ID && old.Body != nil && x.matchesTypeFilters(old, x.Since)
		})
		return nil
	})
	return matched, err
}

// filtersContent reports whether a _typeFilter of a type searches text, which a restriction can hide.
func (x *exporter) filtersContent(resourceType string) bool {
	return slices.ContainsFunc(x.filters, func(f filter) bool { return f.resourceType == resourceType && f.byContent })
}

// wasMergedIntoMember reports whether a number was merged into a member at _since, and that merge has been undone. The
// client received the number's records as the member's.
func (x *exporter) wasMergedIntoMember(ctx context.Context, r record.Reader, p *person) (bool, error) {
	if x.before == nil || !p.known || !x.isNew(p.own) {
		return false, nil
	}
	then, _, err := x.versionAtSince(r, p.own)
	if err != nil || then.Version == 0 {
		return false, err
	}
	standing, err := people.AccessStatusOf(then)
	var merged *people.SupersededError
	if err != nil || standing.Status == p.standing.Status || !errors.As(standing.Status.Moved(), &merged) {
		return false, err
	}
	return x.mayHaveBeenMember(ctx, merged.By)
}
