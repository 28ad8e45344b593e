package measure

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"time"

	"vertebra/api/fhir"
)

// maxSmallCount is the largest count that could identify a patient.
const maxSmallCount = 7

// Report is the result of an audit.
type Report struct {
	// ID is the MeasureReport's ID, and Measure the canonical URL of its Measure.
	ID, Measure string
	// Date is the time of the snapshot.
	Date   time.Time
	Period Period
	Tally  *Tally
	// If set, Secret is the key of the noise that is added to the counts. No client may know it.
	Secret []byte
}

// Write streams a batch-response Bundle that contains the MeasureReport.
func (r Report) Write(to io.Writer) error {
	w := bufio.NewWriterSize(to, 64<<10) // it keeps its first error for Flush
	first, last := r.Period.Days()
	fmt.Fprintf(w, `{"resourceType":"Bundle","type":"batch-response","entry":[{"response":{"status":"200"},`+
		`"resource":{"resourceType":"MeasureReport","id":%s,"status":"complete","type":"summary","measure":%s,`+
		`"date":%q,"period":{"start":%q,"end":%q},"group":[`,
		quote(r.ID), quote(r.Measure), r.Date.UTC().Format(time.RFC3339), first, last)
	practices := r.Tally.practices()
	for i, g := range r.Tally.groups {
		if i > 0 {
			fmt.Fprint(w, ",")
		}
		if err := r.Tally.writeGroup(w, i, practices, newNoise(r.Secret, r.Period, g)); err != nil {
			return err
		}
	}
	fmt.Fprint(w, "]}}]}")
	return w.Flush()
}

func (t *Tally) writeGroup(w io.Writer, index int, practices []string, noise noise) error {
	var total cell
	for _, row := range t.rows {
		for population, n := range row[index].counts {
			total.counts[population] += n
		}
		total.members += row[index].members
		total.records += row[index].records
	}
	g, b := t.groups[index], []byte("{")
	if g.ID != "" {
		b = fmt.Appendf(b, `"id":%s,`, quote(g.ID))
	}
	if g.Code != "" {
		b = fmt.Appendf(b, `"code":%s,`, g.Code)
	}
	b = noise.apply(total, total).appendRounded(b)
	if g.Stratifier != "" {
		b = fmt.Appendf(b, `,"stratifier":[{"code":[%s]`, g.Stratifier)
		before, after := `,"stratum":[`, "}]" // FHIR allows no empty list
		for _, practice := range practices {
			// Noise also decides whether a stratum of one or two patients is listed, or the list would be an exact count.
			exact := t.rows[practice][index]
			if c := noise.apply(exact, total); exact.counts[Initial] > 0 && c[Initial] > 0 {
				b = c.appendRounded(fmt.Appendf(b, `%s{"value":{"text":%s},`, before, quote(practice)))
				if _, err := w.Write(append(b, '}')); err != nil {
					return err
				}
				b, before, after = b[:0], ",", "]}]"
			}
		}
		b = append(b, after...)
	}
	_, err := w.Write(append(b, '}'))
	return err
}

// appendRounded appends the fields population and measureScore. It masks the numerator of a small denominator, because
// a zero there would be a fact about each of a few patients.
func (c counts) appendRounded(b []byte) []byte {
	b = append(b, `"population":[`...)
	for population, n := range c {
		if population > 0 {
			b = append(b, ',')
		}
		b = fmt.Appendf(b, `{"code":{"coding":[{"system":"`+populationSystem+`","code":"%s"}]},`, populationCodes[population])
		if population == Numerator && isSmall(c[Denominator]) {
			b = append(b, `"_count":{"extension":[{"url":"http://hl7.org/fhir/StructureDefinition/data-absent-reason",`+
				`"valueCode":"masked"}]}}`...)
		} else {
			b = fmt.Appendf(b, `"count":%d}`, round(n))
		}
	}
	b = append(b, ']')
	if c[Denominator] <= maxSmallCount {
		return b
	}
	score := float64(round(c[Numerator])) / float64(round(c[Denominator]))
	return append(strconv.AppendFloat(append(b, `,"measureScore":{"value":`...), score, 'f', -1, 64), '}')
}

func isSmall(n uint32) bool { return n >= 1 && n <= maxSmallCount }

// round applies the National Diabetes Audit's rule: 1 to 7 become 5, and other counts go to the nearest 5.
func round(n uint32) uint32 {
	if isSmall(n) {
		return 5
	}
	return (n + 2) / 5 * 5
}

func quote(text string) []byte { return fhir.AppendString(nil, text) }
