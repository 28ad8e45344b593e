package bulk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// exporter is the state of one turn of a job. Only its judge method is safe for concurrent use.
type exporter struct {
	order
	server *server
	job    jobState
	at     people.ViewFunc
	// tables selects the subjects to visit: those with a record in any of them.
	tables                    []record.Table
	filters, include, exclude []filter
	pseudonyms                Pseudonyms // nil for an identified export

	files   *writer
	members memberWriter
	// before reads the members of the export at _since. It is nil if that is unknown or had another audience.
	before *memberReader
	// invitees are the patients queued for invitation.
	invitees []fhir.Number
	// counter is set in the turns of a clinical audit.
	counter *counter
}

func (s *server) newExporter(ctx context.Context, j jobState, o order) (x *exporter, err error) {
	x = &exporter{order: o, server: s, job: j, at: s.at(o.Moment), tables: []record.Table{record.Demographics}}
	parse := func(texts []string) (all []filter) {
		for _, text := range texts {
			f, failed := parseFilter(text)
			if o.Domain != "" {
				f.view = x.filterView
				if name := f.tooFine(o.Purpose); name != "" { // a node of an earlier release has accepted the request
					failed = fmt.Errorf("bulk: a pseudonymised export cannot use this %s filter", name)
				}
			}
			all, err = append(all, f), errors.Join(err, failed)
		}
		return all
	}
	x.filters = parse(o.Filters)
	if o.Cohort != nil {
		x.include, x.exclude = parse(o.Cohort.Include), parse(o.Cohort.Exclude)
	}
	for _, source := range s.sources {
		if source.Table != record.Demographics && slices.ContainsFunc(source.Types, x.wants) {
			x.tables = append(x.tables, source.Table)
		}
	}
	x.tables = append(x.tables, people.MergeListTable)
	if !o.Since.IsZero() {
		x.tables = append(x.tables, record.Removals)
	}
	if o.Round == nil {
		x.members = memberWriter{of: exportRecordOf(j, o)}
	}
	if o.Last != nil && o.Last.Audience == o.Audience {
		x.before = &memberReader{of: *o.Last, view: s.env.Store.Within(0)}
	}
	if o.Domain != "" && err == nil {
		x.tables = append(x.tables, record.Preferences)
		x.pseudonyms, err = s.config.Domain(ctx, s.env, o.Domain, x.at)
	}
	return x, err
}

// wants reports whether the client asked for a resource type and the job's path discloses it.
func (x *exporter) wants(resourceType string) bool {
	return slices.Contains(x.Types, resourceType) && x.server.policy.Rule(resourceType).Allows(x.path(), people.Unrestricted)
}

// person is the state of one NHS number in the snapshot.
type person struct {
	number fhir.Number
	// view reads the snapshot, reusing the open view of the number's shard.
	view people.ViewFunc
	own  record.Record
	// known means that a Patient exists. Other services may have records without one.
	known    bool
	standing people.AccessStatus
	// numbers holds this number followed by those merged into it, and merged is the record that lists them.
	numbers   []fhir.Number
	merged    record.Record
	concealed *people.Redaction
	// shown means that the caller may see the patient, and member that the patient is also in the group.
	shown, member bool
}

// evaluate determines whether a number belongs in the export. r is a view of its shard.
func (x *exporter) evaluate(ctx context.Context, r record.Reader, n fhir.Number) (p person, err error) {
	p = person{number: n, view: x.at.WithView(r, n), numbers: []fhir.Number{n}, standing: people.AccessStatus{Security: people.Unrestricted}}
	if p.own, p.known, err = r.Get(people.Key(n)); p.known {
		p.standing, err = people.AccessStatusOf(p.own)
	}
	if err != nil || p.standing.Status.State != people.Live {
		return p, err
	}
	var merged bool
	if p.merged, merged, err = r.Get(record.Key{Subject: record.Subject(n), Table: people.MergeListTable}); merged {
		if p.numbers, err = p.view.Numbers(ctx, n); errors.Is(err, people.ErrCircle) {
			return p, nil // a merge cycle has no identifiable patient
		}
	}
	if err != nil || !x.mayShow(p.standing) {
		return p, err
	}
	if p.standing.Security != people.Unrestricted {
		holder, err := people.HolderOf(r, n)
		if err != nil {
			return p, err
		}
		p.concealed, err = directory.NameCarers(ctx, x.server.env.Store.Within(directory.NamesAge), holder.Restrictions)
		if err != nil {
			return p, err
		}
	}
	for _, number := range p.numbers {
		out := false
		if x.Domain != "" {
			err = p.view(ctx, record.Subject(number), func(r record.Reader) (err error) {
				out, err = x.server.config.OptedOut(r, number)
				return err
			})
		}
		if out || err != nil {
			return p, err
		}
	}
	p.shown = true
	p.member, err = x.inCohort(ctx, &p)
	return p, err
}

// lists reports whether the job is for all patients, or names this one.
func (x *exporter) lists(n fhir.Number) bool {
	_, listed := slices.BinarySearchFunc(x.People, cursorAfter(n), func(n fhir.Number, c record.Cursor) int {
		return compareCursors(cursorAfter(n), c)
	})
	return listed || x.People == nil
}

// inCohort evaluates the group's filters, using only data that the caller may see.
func (x *exporter) inCohort(ctx context.Context, p *person) (bool, error) {
	if !x.lists(p.number) {
		return false, nil
	}
	for i, f := range slices.Concat(x.include, x.exclude) {
		fits := false
		err := x.each(ctx, p, func(t string) bool { return t == f.resourceType }, nil, func(one service.Resource, _ record.Record) {
			fits = fits || one.Body != nil && f.countsInGroup(one, x.Moment.Time)
		})
		if err != nil || fits != (i < len(x.include)) {
			return false, err
		}
	}
	return true, nil
}

// each visits a patient's visible resources of the wanted types under all NHS numbers, including deleted resources. If
// only is set, it selects the records.
func (x *exporter) each(ctx context.Context, p *person, wanted func(string) bool, only func(record.Record) bool, visit func(service.Resource, record.Record)) error {
	take := func(source service.ExportSpec, r record.Reader, rec record.Record) error {
		if only != nil && !only(rec) {
			return nil
		}
		all, err := x.visible(source, r, rec, p, wanted)
		for _, one := range all {
			visit(one, rec)
		}
		return err
	}
	for _, source := range x.server.sources {
		var err error
		switch {
		case !slices.ContainsFunc(source.Types, wanted):
		case source.Table != record.Demographics:
			err = p.scan(ctx, source.Table, func(r record.Reader, rec record.Record) error { return take(source, r, rec) })
		case p.known:
			err = take(source, nil, p.own)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scan visits a table under all of the person's numbers.
func (p *person) scan(ctx context.Context, table record.Table, visit func(record.Reader, record.Record) error) error {
	for _, n := range p.numbers {
		err := p.view(ctx, record.Subject(n), func(r record.Reader) error {
			for rec, err := range r.Scan(record.Subject(n), table) {
				if err == nil {
					err = visit(r, rec)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// isNew reports whether a version was written after _since. It compares log positions if _since identifies an export,
// and otherwise times.
func (x *exporter) isNew(rec record.Record) bool {
	if x.Last != nil {
		return rec.Index > x.Last.Moment.SpanOf(rec.Key.Slot()).Index
	}
	return rec.Version != 0 && time.UnixMicro(rec.Time).After(x.Since)
}

// isBeforeUntil reports whether a version was written before _until.
func (x *exporter) isBeforeUntil(rec record.Record) bool {
	return x.Until.IsZero() || time.UnixMicro(rec.Time).Before(x.Until)
}

// visit writes one number's resources and deletions to the files.
func (x *exporter) visit(ctx context.Context, r record.Reader, n fhir.Number) error {
	p, err := x.evaluate(ctx, r, n)
	if err != nil {
		return err
	}
	if x.Round != nil {
		return x.visitToCall(ctx, &p)
	}
	if x.Evaluation != nil {
		return x.counter.visit(ctx, &p)
	}
	if p.standing.Status.State == people.Invalidated && !x.Since.IsZero() {
		note, err := x.erasedSince(r, n)
		if err != nil {
			return err
		}
		if note != nil {
			return x.deleteErased(ctx, &p)
		}
	}
	was, err := x.wasMember(ctx, r, &p)
	if err == nil && !p.member && !was {
		was, err = x.wasMergedIntoMember(ctx, r, &p)
	}
	switch {
	case err != nil:
		return err
	case p.member:
		return x.exportMember(ctx, r, &p, was)
	case was:
		return x.deletePatient(ctx, &p)
	}
	return nil
}

// matchesTypeFilters reports whether a resource matches a _typeFilter of its type at a time, or its type has no filter.
func (x *exporter) matchesTypeFilters(one service.Resource, at time.Time) bool {
	return !slices.ContainsFunc(x.filters, func(f filter) bool { return f.resourceType == one.Type }) ||
		slices.ContainsFunc(x.filters, func(f filter) bool { return f.fits(one, at) })
}

// wasMember reports whether the patient was in the export at _since. If that export's members are unknown, it assumes
// that membership is unchanged, unless a change to the Patient or an opt-out shows otherwise.
func (x *exporter) wasMember(ctx context.Context, r record.Reader, p *person) (bool, error) {
	switch {
	case x.Since.IsZero():
		return false, nil
	case x.before != nil:
		was, _, err := x.before.has(ctx, p.number)
		return was, err
	}
	then := p.own
	if x.isNew(then) {
		for rec, err := range r.History(then.Key) {
			then = rec
			if err != nil {
				return false, err
			} else if !x.isNew(rec) {
				break
			}
		}
	}
	standing, err := people.AccessStatusOf(then)
	if p.known && (x.isNew(then) || err != nil) { // no version from that time is available
		return p.member, nil
	} else if p.known && !x.mayShow(standing) {
		return false, nil
	}
	changed := false
	if x.Domain != "" {
		err := p.scan(ctx, record.Preferences, func(_ record.Reader, rec record.Record) error { changed = changed || x.isNew(rec); return nil })
		if err != nil {
			return false, err
		}
	}
	if changed {
		return !p.member, nil
	}
	return p.member || x.Cohort == nil && !x.mayShow(p.standing), nil
}

// deletePatient lists the deletions for a patient who has left the export. If the number was merged into a member, only the
// Patient is deleted.
func (x *exporter) deletePatient(ctx context.Context, p *person) error {
	wanted := x.wants
	if p.standing.Status.State == people.Superseded {
		holder, err := p.view.Survivor(ctx, p.number)
		var retained person
		if err == nil {
			err = x.at(ctx, record.Subject(holder.Number), func(r record.Reader) (err error) {
				retained, err = x.evaluate(ctx, r, holder.Number)
				return err
			})
		}
		if err != nil && !errors.Is(err, people.ErrCircle) {
			return err
		}
		if retained.member {
			wanted = func(t string) bool { return t == "Patient" && x.wants(t) }
		}
	}
	if p.standing.Status.State != people.Live {
		var err error
		if p.numbers, err = p.numbersUnder(ctx); err != nil {
			return err
		}
	}
	return x.deleteResources(ctx, p, wanted)
}

// deleteResources lists the stored resources of the wanted types under a patient's numbers, and the removed ones.
func (x *exporter) deleteResources(ctx context.Context, p *person, wanted func(string) bool) error {
	gone := map[[2]string]bool{}
	err := x.each(ctx, p, wanted, nil, func(one service.Resource, rec record.Record) {
		made := x.isNew(rec) && rec.Version == 1 && one.Type != "Patient"
		if !made && (one.Body != nil || x.isNew(rec)) {
			gone[[2]string{one.Type, one.ID}] = true
			x.delete(one)
		}
	})
	if err != nil {
		return err
	}
	return x.deleteRemoved(ctx, p, gone)
}

// deleteRemoved lists the patient's resources that were deleted after _since, except those in but.
func (x *exporter) deleteRemoved(ctx context.Context, p *person, but map[[2]string]bool) error {
	return p.scan(ctx, record.Removals, func(_ record.Reader, rec record.Record) error {
		if rec.Key.Rest == erasureNoteRest || wasReportedBy(rec, x.Since) {
			return nil
		}
		if one := removedBy(rec); x.isNew(rec) && x.isBeforeUntil(rec) && x.wants(one.Type) && !but[[2]string{one.Type, one.ID}] {
			x.delete(one)
		}
		return nil
	})
}

func (x *exporter) delete(one service.Resource) {
	if x.pseudonyms != nil {
		one.ID = x.pseudonyms.ID(one.Type, one.ID)
	}
	entry := fhir.Object("request", fhir.Object("method", "DELETE", "url", one.Type+"/"+one.ID))
	x.files.add(deletedList, "Bundle", fhir.Object("resourceType", "Bundle", "type", "transaction", "entry", fhir.Array(entry)).JSON())
}

// shaped applies pseudonymisation and _elements to a resource.
func (x *exporter) shaped(one service.Resource, n fhir.Number) []byte {
	if x.pseudonyms != nil {
		one.Body = x.pseudonymised(one, n)
	}
	if x.SMART {
		one.Body = withoutAttachmentURLs(one.Body)
	}
	return subset(one, x.Elements)
}
