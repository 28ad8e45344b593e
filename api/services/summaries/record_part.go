package summaries

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/tidwall/sjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordPart adds the summaries that count to the whole record.
func recordPart() service.RecordPart {
	types := []string{summaryRule.Type}
	return service.RecordPart{Types: types, PastTypes: types, Operation: "GetSummary", Read: readRecordPart}
}

// readRecordPart applies the patient's present permission and merges, even to the summaries of a past time.
func readRecordPart(_ context.Context, q service.RecordQuery, found func(service.Resource) error) error {
	var all candidates
	for _, view := range q.Views {
		if err := all.add(view, q.Views[0].Number, view.Number != q.Views[0].Number); err != nil {
			return err
		}
	}
	var used []string
	for _, one := range all.counting() {
		// An upload needs no id, but a search result needs a unique one. The same upload can be under two numbers.
		resource := service.ResourceOf(one.body)
		resource.Parties = one.parties()
		id := resource.ID
		for _, next := range []string{one.Current, one.Current + "-" + strconv.Itoa(len(used))} {
			if id == "" || slices.Contains(used, id) {
				id = next
			}
		}
		used = append(used, id)
		if id != resource.ID {
			body, err := sjson.SetBytes(one.body, "id", id)
			if err != nil {
				return err
			}
			resource.ID, resource.Body = id, body
		}
		if err := found(resource); err != nil {
			return err
		}
	}
	return nil
}

// searchSection lets the record search see the summaries that count.
func searchSection() service.Section {
	read := func(ctx context.Context, c service.Call, r record.Reader, n fhir.Number,
		found func(service.Text) error) error {
		if err := Allow("GetSummary", c.Caller()); err != nil {
			return err
		}
		var all candidates
		err := people.ViewFunc(c.View).WithView(r, n).Each(ctx, n, func(r record.Reader, of people.Holder) error {
			return all.add(service.NumberView{Number: of.Number, Reader: r, Current: r}, n, of.Into != "")
		})
		for _, one := range all.counting() {
			if err == nil {
				text := service.TextOf(one.body)
				text.Parties = one.parties()
				err = found(text)
			}
		}
		return err
	}
	return service.Section{Name: "summary", Types: []string{summaryRule.Type}, Operation: "GetSummary", Read: read}
}

// candidates collects the current summary under each of a patient's NHS numbers.
type candidates struct {
	summaries []candidate
	merges    people.Merges
}

type candidate struct {
	Latest
	body []byte
}

// add reads the summaries under one number, and gives them the surviving number. It fails if permission is withheld.
func (c *candidates) add(view service.NumberView, survivor fhir.Number, merged bool) error {
	if err := consent(view.Current, view.Number); err != nil {
		return err
	}
	return c.read(view, survivor, merged)
}

// read is like add, but ignores the permission.
func (c *candidates) read(view service.NumberView, survivor fhir.Number, merged bool) (err error) {
	if merged {
		if c.merges == nil {
			c.merges = people.Merges{}
		}
		if c.merges[view.Number], err = people.MergeOf(view.Current, view.Number); err != nil {
			return err
		}
	}
	stored, _, err := states.Get(view.Reader, stateKey(view.Number))
	if err != nil || stored.Current == "" {
		return err
	}
	for i, id := range append([]string{stored.Current}, stored.Others...) {
		key := summaryKey(view.Number)
		stored.Current = id
		if i > 0 {
			key = otherKey(view.Number, id)
		}
		latest, err := latestOf(view.Current, view.Number, stored)
		if err != nil {
			return err
		}
		summary, err := latest.summaryAt(view.Reader, key, survivor)
		if err != nil {
			return err
		}
		if merged { // its view may close before the body is used
			summary.Body = bytes.Clone(summary.Body)
		}
		c.summaries = append(c.summaries, candidate{latest, summary.Body})
	}
	return nil
}

// counting returns the summaries that count, newest first. A summary replaces that of another number only if a practice
// uploaded it after the two were merged. An earlier one was written without knowledge of the other record, and so may
// lack an allergy that it has.
func (c *candidates) counting() []candidate {
	counting := slices.DeleteFunc(slices.Clone(c.summaries), func(old candidate) bool {
		return slices.ContainsFunc(c.summaries, func(other candidate) bool {
			if other.loaded || other.number == old.number || !other.Newer(old.Latest) {
				return false
			}
			since, joined := c.merges.JoinedAt(old.number, other.number)
			return joined && other.at > since
		})
	})
	slices.SortStableFunc(counting, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.at, a.at), cmp.Compare(b.Current, a.Current))
	})
	return counting
}
