package registration

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/index"
	"vertebra/storage/record"
)

const (
	tallyName = "registration/tally"
	// A tally reads the whole list, so it returns hits for several pages. Most clients read only the first few.
	firstStretch, laterStretch = 5*pageSize + 1, 50*pageSize + 1
)

// stretch is a part of a work list. It is never modified.
type stretch struct {
	// total is the length of the whole list.
	total int
	// hits has the first Tasks after the position from, oldest first. It has more than a page unless the list ends.
	from string
	hits []hit
}

// tallyArgs is the argument of a tally between nodes.
type tallyArgs struct {
	selection
	After string `json:"after,omitempty"`
}

func makeTally(encoded []byte) (*index.Query, error) {
	var args tallyArgs
	if json.Unmarshal(encoded, &args) != nil || len(args.Kinds) == 0 || len(args.Statuses) == 0 || args.Exceptions {
		return nil, errors.New("registration: malformed query arguments")
	}
	return args.tally(), nil
}

// tally returns the query that counts a work list and finds a stretch of it. It sets apart the Tasks that may be listed
// twice or be outdated: those under merged numbers, and copies.
func (a tallyArgs) tally() *index.Query {
	t := index.Tally{
		First: firstStretch, Owners: people.UnrestrictedOwners(),
		SetApart: func(item string) bool { return hitOf(item, nil).isCopy() },
	}
	if a.After != "" {
		t.First, t.After = laterStretch, a.After+"!" // above the space that follows a position
	}
	encoded, _ := json.Marshal(a) // strings cannot fail
	return a.query().Tallied(t, tallyName, encoded)
}

// hitOf decodes a value of fieldHit.
func hitOf(text string, view people.ViewFunc) hit {
	position, number, _ := strings.Cut(text, " ")
	return hit{position: position, number: number, view: view}
}

func (h hit) id() string {
	_, id, _ := strings.Cut(h.position, "_")
	return id
}

// isCopy reports whether the Task was created under another number. Earlier releases wrote such copies during a merge.
func (h hit) isCopy() bool { return !idName(h.id()).InSlotOf(record.Subject(h.number)) }

// tallyStretch returns the stretch of a work list that follows a position. It reports false if too many Tasks are set apart.
func tallyStretch(ctx context.Context, c service.Call, wanted selection, from string) (stretch, bool, error) {
	q := tallyArgs{wanted, from}.tally()
	found, err := c.Search(ctx, q)
	if found.TooMany {
		return stretch{}, false, nil
	}
	if err != nil {
		return stretch{}, false, err
	}
	totals := q.Tally.Totals(found.Matches)
	var apart []hit
	for _, item := range totals.Apart {
		h := hitOf(item, found.View)
		missing, err := h.isMissingFromTally(ctx, wanted)
		if err != nil {
			return stretch{}, false, err
		}
		if missing {
			apart = append(apart, h)
		}
	}
	apart = inOrder(apart)
	all := slices.Clone(after(apart, from))
	for _, item := range totals.First {
		all = append(all, hitOf(item, found.View))
	}
	all = inOrder(all)
	all = all[:min(len(all), q.Tally.First)] // any later hits may have gaps between them
	return stretch{total: totals.Count + len(apart), from: from, hits: all}, true, nil
}

// isMissingFromTally reports whether a hit that was set apart belongs on the list, and has not been counted under another
// number.
func (h hit) isMissingFromTally(ctx context.Context, wanted selection) (bool, error) {
	t, err := h.read(ctx, wanted)
	if err != nil || t.version == 0 {
		return false, err
	}
	other, name := t.under, idName(h.id())
	if h.isCopy() {
		err = h.view(ctx, name.Subject(), func(r record.Reader) error {
			original, _, err := alias.Locate(r, name)
			other = original.Person
			return err
		})
	}
	if err != nil || other == "" || other == record.Subject(h.number) || !name.InSlotOf(other) {
		return err == nil, err
	}
	counted := false
	err = h.view(ctx, other, func(r record.Reader) (err error) {
		counted, err = isCounted(r, tasks.Key(other, h.id()), wanted)
		return err
	})
	return !counted, err
}

// isCounted reports whether a tally counts the version of a Task that has the given key, provided that it is no copy.
func isCounted(r record.Reader, key record.Key, wanted selection) (bool, error) {
	holder, err := people.HolderOf(r, fhir.Number(key.Subject))
	if err != nil || holder.Into != "" || !isVisible(holder) {
		return false, err
	}
	rec, _, err := r.Get(key)
	if err != nil || len(rec.Body) == 0 {
		return false, err
	}
	t, err := tasks.Value(rec)
	return err == nil && wanted.matches(t) && t.organisation(wanted.Role) == wanted.Organisation, err
}
