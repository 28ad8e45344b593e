package matches

import (
	"context"
	"fmt"
	"time"
)

// AccuracyResult counts the outcomes of tracing one group of people.
type AccuracyResult struct {
	Group string
	// With is what the rows have beside the names, gender and birth date.
	With string
	// Right counts the rows that received their person's NHS number. Those that received another are Namesakes if no
	// name tells the two apart, and otherwise Wrong.
	Rows, Right, Wrong, Namesakes int
}

// String returns a line of the report.
func (a AccuracyResult) String() string {
	percent := func(n int) float64 { return 100 * float64(n) / float64(a.Rows) }
	return fmt.Sprintf("%-25s %-11s %d traced: %6.2f%% right, %5.2f%% wrong, %5.2f%% namesakes",
		a.Group, a.With, a.Rows, percent(a.Right), percent(a.Wrong), percent(a.Namesakes))
}

// The values of AccuracyResult.With.
const (
	withNumber   = "number"
	withPostcode = "postcode"
	withNeither  = "no postcode"
)

// Accuracy loads a population at national density, and traces the given number of people from each of several groups.
// Most groups have no record, so that every match is a wrong one.
func Accuracy(ctx context.Context, n Node, rows int, report func(AccuracyResult)) error {
	p := newPopulation(n.Generator)
	if err := n.load(ctx, p.residents); err != nil {
		return err
	}
	records := map[string]resident{}
	for _, r := range p.residents {
		records[r.number] = r
	}
	t, err := newTracer(ctx, n)
	if err != nil {
		return err
	}
	defer t.close()
	unnumbered := []string{withPostcode, withNeither}
	for _, group := range []struct {
		name string
		draw func() resident
		with []string
	}{
		{"absent, general", p.stranger, unnumbered},
		{"absent, twin", p.twin, unnumbered},
		{"absent, no address", p.homelessStranger, unnumbered},
		{"absent, few family names", p.customaryStranger, unnumbered},
		{"present, as recorded", p.housed, unnumbered},
		{"present, with mistakes", func() resident { return p.damaged(p.housed()) }, append(unnumbered, withNumber)},
	} {
		sent := make([]resident, rows)
		for i := range sent {
			sent[i] = group.draw()
		}
		for _, with := range group.with {
			numbers, err := t.numbersOf(ctx, sent, with)
			if err != nil {
				return fmt.Errorf("%s: %w", group.name, err)
			}
			result := AccuracyResult{Group: group.name, With: with, Rows: rows}
			for i, number := range numbers {
				switch {
				case number == "":
				case number == sent[i].number:
					result.Right++
				case sent[i].isNamesake(records[number]):
					result.Namesakes++
				default:
					result.Wrong++
				}
			}
			report(result)
		}
	}
	return nil
}

// numbersOf traces people, and returns the NHS number that each receives, or "".
func (t *tracer) numbersOf(ctx context.Context, sent []resident, with string) ([]string, error) {
	err := t.send(ctx, with, traceFile(len(sent), func(i int) resident {
		r := sent[i]
		if with != withNumber {
			r.number = ""
		}
		if with != withPostcode {
			r.postcode = ""
		}
		return r
	}))
	began, reply := time.Now(), ""
	for tick := time.Tick(time.Second / 4); err == nil && reply == ""; {
		<-tick
		reply, err = t.poll(ctx, began, len(sent))
	}
	if err != nil {
		return nil, err
	}
	return t.download(ctx, reply, len(sent))
}
