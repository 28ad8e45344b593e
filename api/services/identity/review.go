package identity

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/carry"
	"vertebra/api/framework/people"
	"vertebra/api/framework/rest"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// item is something that the back office must review: a value that a new identity withheld, or a record that was written
// during a wrong merge and may be about either patient. It is listed under the new or the unmerged number.
type item struct {
	// Kind is the description of the record's type.
	Kind string `json:"kind"`

	// Element and Value describe a withheld value. See [carry.Withheld].
	Element string          `json:"element,omitempty"`
	Value   json.RawMessage `json:"value,omitempty"`

	// Number is the NHS number under which the record of an unmerge is stored, and ID identifies it there.
	Number  fhir.Number `json:"number,omitempty"`
	ID      string      `json:"id,omitempty"`
	Written time.Time   `json:"written,omitzero"`

	// If set, Decision and By are the back office's finding. Edited replaces Value in a release.
	Decision string          `json:"decision,omitempty"`
	Edited   json.RawMessage `json:"edited,omitempty"`
	By       attribution     `json:"by,omitzero"`
}

// The decisions about an item. Only a release is final.
const decisionRelease, decisionWithhold, decisionReviewed = "release", "withhold", "reviewed"

var items = txn.Table[item]{ID: record.IdentityNotes}

// itemPrefix and a reference form the Rest of an item.
const itemPrefix = "review/"

var itemReference = regexp.MustCompile(`^[0-9a-f]{16}$`)

func itemKey(n fhir.Number, reference string) record.Key {
	return items.Key(record.Subject(n), itemPrefix+reference)
}

// add stores the item, unless it exists.
func (i item) add(tx *txn.Tx, reference string) {
	if key := itemKey(fhir.Number(tx.Subject()), reference); tx.Version(key) == 0 {
		items.Put(tx, key, i)
	}
}

// attribution records which user made a decision, when and why.
type attribution struct {
	User   string    `json:"user"`
	Reason string    `json:"reason"`
	At     time.Time `json:"at"`
}

func (a attribution) parts() []*fhir.Value {
	if a.At.IsZero() {
		return nil
	}
	return []*fhir.Value{parameter("user", "valueString", a.User), parameter("reason", "valueString", a.Reason),
		parameter("decided", "valueInstant", rest.Instant(a.At))}
}

// Limits on the items of one transaction, page or request, and on those that one page examines.
const maxItems, maxItemBytes, maxExamined = 100, 256 << 10, 2000

// listWithheld stores withheld values under the new number.
func (p procedure) listWithheld(ctx context.Context, kind string, all []carry.Withheld) error {
	for len(all) > 0 {
		count, size := 1, len(all[0].Value)
		for ; count < min(len(all), maxItems) && size+len(all[count].Value) <= maxItemBytes; count++ {
			size += len(all[count].Value)
		}
		err := p.lockedStore().Update(ctx, record.Subject(p.op.New), func(tx *txn.Tx) error {
			for _, w := range all[:count] {
				item{Kind: kind, Element: w.Element, Value: w.Value}.add(tx, w.Reference)
			}
			return nil
		})
		if err != nil {
			return err
		}
		all = all[count:]
	}
	return nil
}

// carryWithheld copies the values that an earlier new identity still withholds, whose notices are now in the copies.
func (p procedure) carryWithheld(ctx context.Context, former []fhir.Number) (err error) {
	for i := 0; i < len(former) && err == nil; i++ {
		err = service.UpdateEach(ctx, p.lockedStore(), record.Subject(former[i]), items.ID, record.Subject(p.op.New),
			func(_ record.Reader, rec record.Record) (txn.Func, error) {
				reference, isItem := strings.CutPrefix(printable(rec.Key.Rest), itemPrefix)
				if !isItem {
					return nil, nil
				}
				it, err := items.Value(rec)
				if err != nil || it.Value == nil || it.Decision == decisionRelease {
					return nil, err
				}
				return func(tx *txn.Tx) error {
					it.add(tx, reference)
					return nil
				}, nil
			})
	}
	return err
}

// listItems returns a page of the items under n that await a decision, or of all of them.
func listItems(ctx context.Context, view people.ViewFunc, n fhir.Number, in *parameters) (page []*fhir.Value, err error) {
	from, decided := in.text("from"), in.flag("include-decided")
	if from != "" && !itemReference.MatchString(from) {
		in.fail("The parameter from must be the value of next in an earlier response")
	}
	if err := in.finish(); err != nil {
		return nil, err
	}
	err = view(ctx, record.Subject(n), func(r record.Reader) error {
		examined, size := 0, 0
		for rec, err := range r.ScanFrom(record.Subject(n), items.ID, itemPrefix+from) {
			reference, isItem := strings.CutPrefix(printable(rec.Key.Rest), itemPrefix)
			if err != nil || !isItem {
				return err
			}
			if examined++; len(page) == maxItems || size > maxItemBytes || examined > maxExamined {
				page = append(page, parameter("next", "valueString", reference))
				break
			}
			it, err := items.Value(rec)
			if err != nil {
				return err
			}
			if decided || it.Decision == "" {
				page, size = append(page, it.parameter(reference)), size+len(rec.Body)
			}
		}
		return nil
	})
	return page, err
}

// parameter returns the item as a parameter of a response.
func (i item) parameter(reference string) *fhir.Value {
	name, parts := "withheld", []*fhir.Value{parameter("reference", "valueString", reference), parameter("kind", "valueString", i.Kind)}
	switch value := decodeOptional(i.Value); {
	case value == nil:
		name = "record"
		parts = append(parts, numberParameter("patient-identifier", i.Number), parameter("id", "valueString", i.ID),
			parameter("written", "valueInstant", rest.Instant(i.Written)))
	case value.Kind == fhir.KindString:
		parts = append(parts, parameter("element", "valueString", i.Element), parameter("text", "valueString", value))
	default:
		parts = append(parts, parameter("element", "valueString", i.Element), parameter("attachment", "valueAttachment", value))
	}
	parts = append(parts, parameter("decision", "valueCode", i.Decision))
	return parameter(name, "part", fhir.Array(append(parts, i.By.parts()...)...))
}

// verdict is a requested decision about one item.
type verdict struct {
	Reference string          `json:"reference"`
	Decision  string          `json:"decision"`
	Edited    json.RawMessage `json:"edited,omitempty"`
}

// parseVerdicts reads the parameters named item.
func parseVerdicts(in *parameters) (all []verdict) {
	for _, sent := range in.all("item") {
		parts := &parameters{unread: slices.Clone(sent.Get("part").List())}
		v := verdict{Reference: parts.text("reference"), Decision: parts.code("decision", decisionRelease, decisionWithhold, decisionReviewed)}
		edits := fhir.Array(parts.value("text", "valueString", fhir.KindString), parts.value("attachment", "valueAttachment", fhir.KindObject))
		switch {
		case !itemReference.MatchString(v.Reference) || slices.ContainsFunc(all, func(o verdict) bool { return o.Reference == v.Reference }):
			parts.fail("Each item needs a reference of its own from the review list")
		case len(edits.Items) > 1 || len(edits.Items) == 1 && v.Decision != decisionRelease:
			parts.fail("Only a release can have a text or an attachment, and not both")
		case len(edits.Items) == 1:
			v.Edited = edits.At(0).JSON()
			parts.err = cmp.Or(parts.err, rest.CheckContent(fhir.Object("resourceType", "Parameters", "parameter", sent.Get("part"))))
		}
		in.err, all = cmp.Or(in.err, parts.finish()), append(all, v)
	}
	if len(all) == 0 || len(all) > maxItems {
		in.fail("The request needs 1 to 100 parameters named item")
	}
	return all
}

// review plans Patient/$review.
func (p *planner) review(ctx context.Context) error {
	op := &p.op
	op.Kind, op.Number, op.Verdicts = kindReview, p.in.number("patient"), parseVerdicts(p.in)
	if err := p.in.finish(); err != nil {
		return err
	}
	if _, err := p.read(ctx, op.Number, "patient"); err != nil {
		return err
	}
	return p.store.View(ctx, record.Subject(op.Number), func(r record.Reader) error {
		former, _, err := links.Get(r, links.Key(record.Subject(op.Number), formerLink))
		size := 0
		for i := 0; i < len(op.Verdicts) && err == nil; i++ {
			var it item
			if it, _, err = items.Get(r, itemKey(op.Number, op.Verdicts[i].Reference)); err == nil {
				err = op.Verdicts[i].check(it, former.Number)
			}
			if size += len(it.Value); err == nil && i > 0 && size > maxItemBytes {
				err = rest.TooMany(maxItemBytes>>10, "KiB of withheld values in a request with several items")
			}
		}
		return err
	})
}

// check rejects a verdict that does not fit its item, and converts an edited narrative to XHTML.
func (v *verdict) check(it item, former fhir.Number) error {
	original, edited := decodeOptional(it.Value), decodeOptional(v.Edited)
	switch {
	case it.Kind == "":
		return rest.NotFound("item")
	case (original == nil) != (v.Decision == decisionReviewed):
		return rest.Invalid("The decision about a withheld value is release or withhold, and that about a record is reviewed")
	case it.Decision == decisionRelease:
		return rest.BusinessRule("The value has already been released")
	case v.Decision != decisionRelease:
		return nil
	case edited != nil && edited.Kind != original.Kind:
		return rest.Invalid("A text replaces a text, and an attachment an attachment")
	case former != "" && bytes.Contains(withoutSeparators(cmp.Or(edited, original).JSON()), []byte(former)):
		return rest.BusinessRule("The value has the former NHS number: release an edited one")
	case edited != nil && it.Element == "Narrative.div":
		v.Edited = fhir.NewString(carry.Narrative(edited.Str())).JSON()
	}
	return nil
}

// withoutSeparators removes the spaces and hyphens with which an NHS number may be written.
func withoutSeparators(text []byte) []byte {
	return slices.DeleteFunc(text, func(c byte) bool { return c == ' ' || c == '-' })
}

// reviewSteps records the decisions, and then puts the released values into the copies.
func (p procedure) reviewSteps() []step {
	decide := func(tx *txn.Tx, _ time.Time) error {
		for _, v := range p.op.Verdicts {
			key := itemKey(p.op.Number, v.Reference)
			it, _, err := items.Get(tx, key)
			if err != nil {
				return err
			}
			it.Decision, it.Edited, it.By = v.Decision, v.Edited, p.op.By
			items.Put(tx, key, it)
		}
		return nil
	}
	return []step{p.once(stepCommit, decide, p.op.Number), {"release", p.release}}
}

func (p procedure) release(ctx context.Context) error {
	approved := carry.Release{}
	err := p.store.View(ctx, record.Subject(p.op.Number), func(r record.Reader) error {
		for _, v := range p.op.Verdicts {
			it, _, err := items.Get(r, itemKey(p.op.Number, v.Reference))
			if err != nil {
				return err
			}
			if v.Decision == decisionRelease {
				approved[v.Reference] = cmp.Or(decodeOptional(it.Edited), decodeOptional(it.Value))
			}
		}
		return nil
	})
	for _, kind := range p.Records {
		if err == nil && len(approved) > 0 && kind.Life.Release != nil {
			err = kind.Life.Release(ctx, p.lockedStore(), p.op.Number, approved)
		}
	}
	return err
}
