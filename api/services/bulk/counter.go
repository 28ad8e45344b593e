package bulk

import (
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/services/bulk/measure"
	"vertebra/storage/record"
)

// errTooManyPractices means that a clinical audit has exceeded the size of a tally.
var errTooManyPractices = errors.New("bulk: the audit has too many practices")

// counter is the state of one turn of a clinical audit. It starts from the tally of the last committed turn, adds the
// patients that the turn visits, and writes the whole tally as the turn's only segment.
//
// It reads a patient's resources of a type when a population first needs them, and then tests all filters on that type.
// Each resource is thus pseudonymised at most once, and none is kept in memory.
type counter struct {
	x     *exporter
	tally *measure.Tally
	// groups has the conditions of each population of each group.
	groups [][][]condition
	// byType has the distinct criteria by resource type.
	byType map[string][]*criterion
	// types lists the resource types that the audit reads.
	types []string

	// tested lists the types that have been read for the current patient, and practice is set with the type Patient.
	tested   []string
	practice string
	// records is the sum of the checksums of the resources of those types, if the report will have noise.
	records uint32
}

// criterion is a filter that the period restricts.
type criterion struct {
	filter
	text        string
	inNumerator bool
	// met is the result for the current patient, once the filter's type has been tested.
	met bool
}

// condition requires that a patient meets a criterion, or does not.
type condition struct {
	*criterion
	want bool
}

// newCounter continues the audit of an exporter.
func newCounter(ctx context.Context, x *exporter) (c *counter, err error) {
	c = &counter{x: x, byType: map[string][]*criterion{}, types: x.Evaluation.types()}
	for _, g := range x.Evaluation.Groups {
		populations := make([][]condition, len(g.Populations))
		for kind, criteria := range g.Populations {
			for i, text := range slices.Concat(criteria.Include, criteria.Exclude) {
				one, err := c.criterion(text, kind == measure.Numerator)
				if err != nil {
					return nil, err
				}
				populations[kind] = append(populations[kind], condition{one, i < len(criteria.Include)})
			}
		}
		c.groups = append(c.groups, populations)
	}
	// Only a turn that can no longer commit may still be reading the replaced tally.
	for _, replaced := range x.job.ReplacedTally {
		if err := replaced.remove(ctx, x.server.env); err != nil {
			return nil, err
		}
	}
	c.tally, err = x.Evaluation.readTally(ctx, x.server.env.Store.View, x.job)
	return c, err
}

// criterion returns the criterion for a filter. Groups share it if they repeat the filter, as most do.
func (c *counter) criterion(text string, inNumerator bool) (*criterion, error) {
	f, err := parseFilter(text)
	if err != nil {
		return nil, err
	}
	for _, known := range c.byType[f.resourceType] {
		if known.text == text && known.inNumerator == inNumerator {
			return known, nil
		}
	}
	added := &criterion{filter: f.during(c.x.Evaluation.Period, inNumerator), text: text, inNumerator: inNumerator}
	c.byType[f.resourceType] = append(c.byType[f.resourceType], added)
	return added, nil
}

// during restricts a filter that has no date of its own to a period. In a numerator, a resource must be dated within
// the period. Elsewhere it must only not be dated after it, so that an old or undated diagnosis counts.
func (f filter) during(p measure.Period, inNumerator bool) filter {
	dated := eventDate(f.resourceType)
	if dated == nil || f.byDate {
		return f
	}
	first, last := p.Days()
	fromStart, untilEnd := dated("ge"+first), dated("le"+last)
	f.all = append(slices.Clip(f.all), []predicate{func(r service.Resource, now time.Time) bool {
		if inNumerator {
			return fromStart(r, now) && untilEnd(r, now)
		}
		return untilEnd(r, now) || !fromStart(r, now) // an undated resource matches neither
	}})
	return f
}

// visit counts a patient in every population that they belong to.
func (c *counter) visit(ctx context.Context, p *person) error {
	if !p.shown {
		return nil
	}
	if eligible, err := p.isAudited(ctx, c.x.Evaluation.Period); !eligible || err != nil {
		return err
	}
	c.tested, c.practice, c.records = c.tested[:0], "", 0
	var counted bool
	var fingerprint measure.Fingerprint
	for group, populations := range c.groups {
		for population, conditions := range populations {
			if belongs, err := c.meets(ctx, p, conditions); err != nil {
				return err
			} else if !belongs {
				break
			}
			if err := c.test(ctx, p, "Patient"); err != nil {
				return err
			}
			if !counted && c.x.Evaluation.Noisy {
				var err error
				if fingerprint, err = c.fingerprint(ctx, p); err != nil {
					return err
				}
			}
			if !c.tally.Add(c.practice, group, population, fingerprint) {
				return errTooManyPractices
			}
			counted = true
		}
	}
	if counted {
		c.x.members.add(p.number, true) // for the patient's access record
	}
	return nil
}

// fingerprint returns the current patient's contribution to the noise. It reads every type that the Measure names, so
// that whether a change of a resource changes the noise does not depend on the populations that the patient is in.
func (c *counter) fingerprint(ctx context.Context, p *person) (measure.Fingerprint, error) {
	for _, resourceType := range c.types {
		if err := c.test(ctx, p, resourceType); err != nil {
			return measure.Fingerprint{}, err
		}
	}
	return measure.Fingerprint{Member: memberHash(c.x.pseudonyms, p.number), Records: c.records}, nil
}

func (c *counter) meets(ctx context.Context, p *person, conditions []condition) (bool, error) {
	for _, one := range conditions {
		if err := c.test(ctx, p, one.resourceType); err != nil || one.met != one.want {
			return false, err
		}
	}
	return true, nil
}

// test evaluates all criteria on a type for the current patient, unless it has done so.
func (c *counter) test(ctx context.Context, p *person, resourceType string) error {
	if slices.Contains(c.tested, resourceType) {
		return nil
	}
	c.tested = append(c.tested, resourceType)
	criteria := c.byType[resourceType]
	for _, one := range criteria {
		one.met = false
	}
	wanted := func(t string) bool { return t == resourceType }
	return c.x.each(ctx, p, wanted, nil, func(r service.Resource, _ record.Record) {
		if r.Body == nil {
			return
		}
		r = c.x.filterView(r)
		if c.x.Evaluation.Noisy {
			c.records += crc32.ChecksumIEEE(r.Body)
		}
		if resourceType == "Patient" {
			c.practice = people.CurrentPractice(r.Body, c.x.Moment.Time)
		}
		for _, one := range criteria {
			one.met = one.met || one.countsInGroup(r, c.x.Evaluation.Period.End)
		}
	})
}

// write adds the tally to the turn's output.
func (c *counter) write(context.Context) error {
	for line := range c.tally.Lines() {
		c.x.files.add(tallyList, "", line)
	}
	return nil
}

// isAudited reports whether a patient is unrestricted under every number, and was alive at the end of a period. A death
// without a date under any number is taken to be before it.
func (p *person) isAudited(ctx context.Context, period measure.Period) (bool, error) {
	var excluded, dead, dated bool
	check := func(patient record.Record) error {
		status, err := people.AccessStatusOf(patient)
		death := people.DeathOf(patient.Body)
		dead, dated = dead || death.Dead, dated || death.Date != ""
		excluded = excluded || status.Security != people.Unrestricted || death.Date != "" && !period.EndsBefore(death.Date)
		return err
	}
	if p.known {
		if err := check(p.own); err != nil {
			return false, err
		}
	}
	for _, n := range p.numbers[1:] {
		err := p.view(ctx, record.Subject(n), func(r record.Reader) error {
			patient, found, err := r.Get(people.Key(n))
			if !found {
				return err
			}
			return check(patient)
		})
		if err != nil {
			return false, err
		}
	}
	return !excluded && (!dead || dated), nil
}
