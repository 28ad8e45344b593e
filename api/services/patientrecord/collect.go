package patientrecord

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
)

// The limits of a response. They count only what the caller may see.
const (
	maxResources = 10_000
	maxBytes     = 16 << 20
)

// entryBytes is the approximate memory of an entry without its resource.
const entryBytes = 300

var errTooLarge = errors.New("patientrecord: the record is too large")

// selection says what to read.
type selection struct {
	number fhir.Number
	types  []string
	// at is a past time, or zero.
	at time.Time
	// needsName treats a very restricted patient as unknown, for a document that must have a name and a birth date.
	needsName bool
	// pastSupplies reads supplyType even as of a past time, for which $everything does not offer it.
	pastSupplies bool
	// page is the page to read if it is not the first, or if the client asks for pages and the record is too large.
	page paging.Request
}

// contents is a record as one caller may see it.
type contents struct {
	// asOf is the time that the record shows.
	asOf time.Time
	// resources starts with the Patient.
	resources []service.Resource
	// withheld lists the types that the caller may not see, and unversioned those that cannot be read as of a past time.
	withheld, unversioned []string
	// paged marks a page. If more is set, another follows the position last.
	paged, more bool
	last        string
}

// read returns the response that format builds from a record. The record is valid until format returns.
func (s *server) read(ctx context.Context, c service.Call, want selection,
	format func(*contents) (fhir.Response, error)) (response fhir.Response, err error) {
	caller := c.Caller()
	if caller.IsProxy() && !want.at.IsZero() {
		return response, errorCodes.Forbidden("A proxy may not read a record as of a past time")
	}
	err = withSnapshot(ctx, c.Store().View, want.number, func(snap *snapshot) error {
		k := collector{server: s, want: want, numbers: snap.numbers(), hidden: snap.survivor.Restrictions.For(caller),
			query: service.RecordQuery{Call: c, Views: snap.views, At: want.at}}
		switch {
		case caller.Mode == access.Patient && !slices.Contains(k.numbers, fhir.Number(caller.Patient)):
			return errorCodes.Forbidden("This is another patient's record")
		case !snap.survivor.Known || snap.survivor.Invalidated:
			return unknownPatient()
		}
		k.paged = want.page.Position != ""
		err := k.collect(ctx)
		if errors.Is(err, errTooLarge) && want.page.Asked {
			k.contents, k.bytes = contents{asOf: k.asOf, paged: true}, 0
			err = k.readParts(ctx)
		}
		if err == nil {
			response, err = format(&k.contents)
		}
		return err
	})
	if errors.Is(err, errTooLarge) {
		err = errorCodes.Coded(422, "too-costly", "TOO_MANY_RESULTS", "Too many results",
			"The record has over 10,000 resources or 16 MiB. Read it in parts, with $everything and _type or _count")
	}
	return response, err
}

func unknownPatient() error { return errorCodes.NotFound("No record is available for this NHS number") }

// collector reads the parts of a record from a snapshot.
type collector struct {
	contents
	server  *server
	want    selection
	query   service.RecordQuery
	numbers []fhir.Number
	hidden  *people.Redaction
	bytes   int
}

func (k *collector) collect(ctx context.Context) (err error) {
	k.asOf = k.server.env.Now()
	if !k.want.at.IsZero() {
		k.asOf = k.want.at
		for i := range k.query.Views {
			view := &k.query.Views[i]
			view.Reader = pastReader{ctx, view.Current, k.want.at.UnixMicro()}
			if k.hidden, err = k.hidden.Including(view.Reader, view.Number); err != nil {
				return err
			}
		}
	}
	k.hidden = k.hidden.ReadBy(k.query.Call.Caller())
	if k.hidden != nil {
		k.hidden, err = directory.NameCarers(ctx, k.server.env.Store.Within(directory.NamesAge), k.hidden)
	}
	if err != nil {
		return err
	}
	k.query.Security = k.hidden.Security()
	if k.want.needsName && k.query.Security == people.VeryRestricted {
		return unknownPatient()
	}
	return k.readParts(ctx)
}

// readParts reads all that the caller may see, or one page of it.
func (k *collector) readParts(ctx context.Context) (err error) {
	for i, part := range k.server.parts {
		types := k.selectTypes(part)
		if len(types) == 0 {
			continue
		}
		count, bytes := len(k.resources), k.bytes
		if k.paged {
			err = k.readPage(ctx, i, types)
		} else {
			err = k.readPart(ctx, k.query, part, types, k.add)
		}
		if issue := new(fhir.Issue); errors.As(err, &issue) && issue.Status < 500 {
			k.resources, k.bytes, k.withheld = k.resources[:count], bytes, append(k.withheld, types...)
		} else if err != nil {
			return err
		}
	}
	if k.want.page.Position == "" && (len(k.resources) == 0 || k.resources[0].Type != "Patient") {
		return errorCodes.NotFound("The patient had no record at that time")
	}
	return nil
}

// selectTypes returns the requested types of a part that can be shown, and records the others as left out.
func (k *collector) selectTypes(part Part) (types []string) {
	for _, name := range part.Types {
		versioned := slices.Contains(part.PastTypes, name) || k.want.pastSupplies && name == supplyType
		switch {
		case !slices.Contains(k.want.types, name):
		case !k.want.at.IsZero() && !versioned:
			k.unversioned = append(k.unversioned, name)
		case !k.permits(part) || !k.server.policy.Rule(name).Allows(visibility.WholeRecord, k.query.Security):
			k.withheld = append(k.withheld, name)
		default:
			types = append(types, name)
		}
	}
	return types
}

// permits reports whether the caller may read a part.
func (k *collector) permits(part Part) bool {
	caller := k.query.Call.Caller()
	switch {
	case part.Open:
		return true
	case caller.Mode == access.Patient:
		return part.Operation != "" || !caller.IsProxy()
	}
	return part.AccessRule.Allows(caller) && (!k.server.env.Server.Strict() || part.AccessRule.CoversAPI(caller))
}

// add adds a resource to a record without pages.
func (k *collector) add(one service.Resource) error {
	k.resources, k.bytes = append(k.resources, one), k.bytes+len(one.Body)
	if len(k.resources) > maxResources || k.bytes > maxBytes {
		return errTooLarge
	}
	return nil
}

// readPart calls found for the part's resources of the given types, as their visibility rules show them.
func (k *collector) readPart(ctx context.Context, q service.RecordQuery, part Part, types []string,
	found func(service.Resource) error) (err error) {
	policy, isPatient := k.server.policy, k.query.Call.Caller().Mode == access.Patient
	needsPointer := func(name string) bool { return !isPatient && policy.Rule(name).NeedsPointer }
	var pointedTo visibility.PointerTargets
	if slices.ContainsFunc(types, needsPointer) {
		pointedTo, err = k.pointerTargets(ctx)
		if issue, ok := errors.AsType[*fhir.Issue](err); ok && issue.Status < 500 { // a carer still sees its own
			pointedTo, k.withheld = nil, append(k.withheld, types...)
		} else if err != nil {
			return err
		}
	}
	return part.Read(ctx, q, func(one service.Resource) (err error) {
		reachable := !needsPointer(one.Type) || pointedTo.Has(one.Type, one.ID) ||
			one.Parties.HasCarer(k.query.Call.Caller().Organisation)
		if !slices.Contains(types, one.Type) || !reachable {
			return ctx.Err()
		}
		rule := policy.Rule(one.Type)
		hidden := k.hidden.WithParties(one.Parties).DerivedFrom(one.Source)
		one.Source = nil // it is not among the reserved bytes, so the response must not retain it
		if one.Body, err = rule.Show(visibility.WholeRecord, hidden, one.Body); err != nil || one.Body == nil {
			return cmp.Or(err, ctx.Err())
		}
		if !rule.OwnRecord {
			one.Body = people.WithSurvivingNumber(one.Body, k.numbers)
		}
		if err := k.server.env.Reserve(ctx, len(one.Body)+entryBytes); err != nil {
			return err
		}
		return cmp.Or(found(one), ctx.Err())
	})
}

// pointerTargets returns the resources that pointers lead the caller to, or an *fhir.Issue if it may not read pointers.
func (k *collector) pointerTargets(ctx context.Context) (visibility.PointerTargets, error) {
	for _, part := range k.server.parts {
		if slices.Contains(part.Types, "DocumentReference") && k.permits(part) {
			targets := visibility.PointerTargets{}
			return targets, part.Read(ctx, k.query, func(pointer service.Resource) error {
				targets.Add(pointer.Body)
				return ctx.Err()
			})
		}
	}
	return nil, errorCodes.Forbidden("The caller may not read pointers")
}
