package importer

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/load"
	"vertebra/api/services/prescriptions"
	"vertebra/bench/history"
	"vertebra/bench/people"
	"vertebra/storage"
	"vertebra/storage/record"
)

// importLines imports texts, and returns the reasons for which lines were left out.
func importLines(t *testing.T, texts ...[]byte) (o Options, summary Summary, reasons []string) {
	o = testOptions(t, testKeys(t), texts...)
	o.OnBad = func(_ int, line load.BadLine) { reasons = append(reasons, line.Reason) }
	summary, err := Run(t.Context(), o)
	check(t, err)
	return o, summary, reasons
}

// versionsIn counts the stored versions in each of the tables that a history fills.
func versionsIn(t *testing.T, o Options) map[record.Table]int {
	counts := map[record.Table]int{}
	readBackup(t, o, func(v *storage.View) {
		for _, table := range []record.Table{
			record.Demographics, record.Summaries, record.Pointers, record.Prescriptions, record.PrescriptionDocuments,
			record.Aliases, record.AuditBlocks,
		} {
			for rec, err := range v.Records(table, 0, record.Slots-1) {
				check(t, err)
				for range v.History(rec.Key) {
					counts[table]++
				}
			}
		}
	})
	return counts
}

func TestImportsHistoryOnce(t *testing.T) {
	const patients = 10
	var text bytes.Buffer
	population := history.Population{Generator: history.New(people.New(1)), End: patients,
		Span: history.Years(1, history.Today())}
	check(t, population.Write(t.Context(), &text))
	once, summary, reasons := importLines(t, text.Bytes())
	accesses := int64(bytes.Count(text.Bytes(), []byte(`"operation":`)))
	if reasons != nil || summary.People != patients || summary.Postponed != 0 || accesses == 0 ||
		summary.AccessesLeftOut != accesses {
		t.Fatalf("%+v with %d accesses, and the rejections %q", summary.Counts, accesses, reasons)
	}
	stored := versionsIn(t, once)
	earlier, written := bytes.Count(text.Bytes(), []byte(`"earlier":true`)),
		bytes.Count(text.Bytes(), []byte(load.PrescriptionHistory))
	if stored[record.Demographics] != patients+earlier || stored[record.Prescriptions] != written ||
		stored[record.Summaries] == 0 || stored[record.AuditBlocks] != 0 {
		t.Errorf("stored %v of %d earlier versions and %d prescriptions", stored, earlier, written)
	}
	twice, _, reasons := importLines(t, text.Bytes(), text.Bytes())
	if again := versionsIn(t, twice); reasons != nil || fmt.Sprint(again) != fmt.Sprint(stored) {
		t.Errorf("importing twice stores %v instead of %v, and rejects %q", again, stored, reasons)
	}
}

func TestImportedPrescriptionsHaveEveryStatus(t *testing.T) {
	if testing.Short() {
		t.Skip("the rarer fates need many prescriptions")
	}
	// Generate in a fixed span, so that the fates do not depend on the day of the test.
	var text bytes.Buffer
	until := time.Date(2025, 6, 1, 0, 0, 0, 0, time.UTC)
	population := history.Population{
		Generator: history.New(people.New(1)), End: 60, Span: history.Years(1, until),
		OmitSummaries: func(int) bool { return true },
	}
	check(t, population.WriteStored(t.Context(), &text))
	// So few patients may lack a lost order, so lose that of a cancelled prescription.
	lines := slices.Collect(strings.Lines(text.String()))
	i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, "prescription-order-update") })
	lines[i] = strings.Replace(lines[i], gjson.Get(lines[i], "messages.0").Raw+",", "", 1)
	o := testOptions(t, testKeys(t), []byte(strings.Join(lines, "")))
	o.started = until.AddDate(0, 7, 0)
	summary, err := Run(t.Context(), o)
	check(t, err)
	reached, hidden, stored := map[prescriptions.Status]bool{}, 0, 0
	readBackup(t, o, func(v *storage.View) {
		for rec, err := range v.Records(record.Prescriptions, 0, record.Slots-1) {
			check(t, err)
			p, _, err := prescriptions.DecodeRecord(rec)
			check(t, err)
			if faults := prescriptions.AuditRecord(rec); len(faults) > 0 || p.SignatureFails {
				t.Errorf("a prescription has an invalid signature, or the faults %q", faults)
			}
			for _, change := range p.Changes {
				for _, step := range change.Steps {
					reached[step.To] = true
				}
			}
			stored++
			if !p.Deleted.IsZero() {
				hidden++
			}
		}
	})
	for status := prescriptions.AwaitingRelease; status <= prescriptions.Placeholder; status++ {
		if !reached[status] {
			t.Errorf("no prescription has had the status %s", status.Code())
		}
	}
	// Postponed would count any timer that is overdue.
	written := bytes.Count(text.Bytes(), []byte(load.PrescriptionHistory))
	if summary.Bad != 0 || summary.Postponed != 0 || hidden == 0 || hidden == stored || stored >= written {
		t.Errorf("%+v: of %d prescriptions, %d are stored and %d of those hidden", summary.Counts, written, stored,
			hidden)
	}
}

func TestImportRejectsInvalidHistory(t *testing.T) {
	g, span := people.New(1), history.Years(1, history.Today())
	var text bytes.Buffer
	check(t, history.Population{Generator: history.New(g), End: 12, Span: span}.WriteStored(t.Context(), &text))
	lines := slices.Collect(strings.Lines(text.String()))
	line := lines[slices.IndexFunc(lines, func(line string) bool {
		return gjson.Get(line, "messages.#").Int() == 4 && gjson.Get(line, "messages.3.body.resourceType").Str == "Claim"
	})]
	get := func(path string) string { return gjson.Get(line, path).Raw }
	replace := func(path, with string) string { return strings.ReplaceAll(line, get(path), with) }
	other := `"` + string(g.Number(500)) + `"`
	misdirected := strings.ReplaceAll(get("messages.2.body"), get("nhsNumber"), other)
	for _, c := range []struct{ lines, reason string }{
		{replace("nhsNumber", `"4857773457"`), "prescriptions are loaded only for test NHS numbers"},
		{replace("messages.3.at", `"2999-01-01T00:00:00Z"`), "in messages/3/at"},
		{replace("messages.3.at", `"2001-01-01T00:00:00Z"`), "in messages/3/at"},
		{replace("messages", "[]"), "in messages"},
		{replace("messages.1", get("messages.0")), "in messages/2"}, // dispensed without a release
		{replace("messages.2.body", misdirected), "in messages/2"},
		{line + replace("nhsNumber", other), takenReason},
	} {
		o, _, reasons := importLines(t, append(g.Person(0).AppendLine(nil), '\n'), []byte(c.lines))
		if len(reasons) != 1 || !strings.Contains(reasons[0], c.reason) {
			t.Errorf("got %q, want %q", reasons, c.reason)
		}
		if ids := versionsIn(t, o)[record.Aliases]; ids != strings.Count(c.lines, "\n")-1 {
			t.Errorf("%s: %d IDs are taken", c.reason, ids)
		}
	}
}
