package recordview

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
	"vertebra/api/web"
)

// newbornPanelYears is the age up to which a record's page shows the results of newborn screening.
const newbornPanelYears = 16

type newbornResult struct{ Screening, Test, Outcome, Status, Date string }

type newbornPanel struct {
	panel[newbornResult]
	Withheld bool
}

// readNewbornResults reads the screening results of an unrestricted child. For any other patient it sends no request.
func readNewbornResults(client web.Client, child web.Patient) newbornPanel {
	born, _, known := calendar.ParseDays(child.Get("birthDate").Str)
	if child.Restricted() || !known || calendar.Age(born, calendar.DayOf(child.Now), calendar.Years) >= newbornPanelYears {
		return newbornPanel{}
	}
	response := client.Do(web.Request{Target: wholeRecordPath + child.Number() + "/$everything?_type=Observation"})
	p := newbornPanel{panelOf(response, "Observation", readNewbornResult), len(response.Resources("OperationOutcome")) > 0}
	p.Items = slices.DeleteFunc(p.Items, func(result newbornResult) bool { return result.Screening == "" })
	slices.SortStableFunc(p.Items, func(a, b newbornResult) int { return cmp.Compare(b.Date, a.Date) })
	return p
}

// readNewbornResult returns the zero value for an Observation that is neither a screening's result, whose category is an
// event type, nor the notice that some of its results are missing.
func readNewbornResult(o gjson.Result) newbornResult {
	screening, isNotice := strings.CutSuffix(o.Get("code.text").Str, ": some results were not stored")
	if strings.HasSuffix(o.Get("category.0.coding.0.system").Str, "/CodeSystem/EventType-1") {
		screening = web.Concept(o.Get("category.0"))
	} else if !isNotice {
		return newbornResult{}
	}
	test := readTest(o)
	return newbornResult{Screening: screening, Status: o.Get("status").Str, Date: o.Get("effectiveDateTime").Str,
		Test: test.Name, Outcome: web.Join(", ", test.Value, test.Flag)}
}
