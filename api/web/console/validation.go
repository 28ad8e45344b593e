package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"vertebra/api/web"
)

// maxFaultRows is how many rows of faults the validation page lists.
const maxFaultRows = 200

// ruleCount is the number of writes to a service that broke a rule.
type ruleCount struct {
	Service, Rule    string
	Rejected, Warned float64
}

// ruleCountsOf returns this node's counts of rejections and warnings, the most rejections first. The cluster page uses
// the metrics, because each of its updates would otherwise add an admin request to the audit log.
func ruleCountsOf(all []gauge) (counts []ruleCount) {
	for _, g := range all {
		rejected := g.name == "vertebra_api_validation_rejections_total"
		if !rejected && g.name != "vertebra_api_validation_warnings_total" {
			continue
		}
		service, rule := g.labels["service"], g.labels["rule"]
		i := slices.IndexFunc(counts, func(c ruleCount) bool { return c.Service == service && c.Rule == rule })
		if i < 0 {
			i, counts = len(counts), append(counts, ruleCount{Service: service, Rule: rule})
		}
		if rejected {
			counts[i].Rejected = g.value
		} else {
			counts[i].Warned = g.value
		}
	}
	slices.SortStableFunc(counts, func(a, b ruleCount) int { return cmp.Compare(b.Rejected, a.Rejected) })
	return counts
}

// faultRow is a ruleCount of one application.
type faultRow struct {
	ruleCount
	Application, Last, Field string
	// If set, Command overrides the rule for the application, and Action says how.
	Action, Command string
}

// offer sets the command that adds the row's rule to a list of its application, unless the list has it. The command
// replaces the list, so it repeats the other rules.
func (row *faultRow) offer(r *http.Request, action, verb string, listed []string) {
	if row.Application == "" || slices.Contains(listed, row.Rule) {
		return
	}
	words := slices.Concat([]string{"vertebra validation", verb, web.Quote(row.Application)}, listed, []string{row.Rule})
	row.Action, row.Command = action, command(r, strings.Join(words, " "))
}

type overrideRow struct{ Application, Rules, Enforced, Since, Command string }

// validation shows which applications send invalid writes, and which of them have an override.
func (c *Console) validation(w http.ResponseWriter, r *http.Request) {
	body := struct {
		Missing                     []string
		Omitted                     int
		FaultAnswer, OverrideAnswer web.Response
		Faults                      []faultRow
		Overrides                   []overrideRow
		FaultCommand, ListCommand   string
	}{
		FaultAnswer:    c.call(r, "/admin/v1/validation/faults?nodes=all", nil, nil),
		OverrideAnswer: c.call(r, "/admin/v1/validation/overrides", nil, nil),
		FaultCommand:   command(r, "vertebra validation faults"), ListCommand: command(r, "vertebra validation list"),
	}
	warns, enforces := map[string][]string{}, map[string][]string{}
	for _, o := range body.OverrideAnswer.Get("overrides").Array() {
		application := o.Get("application").Str
		for _, rule := range o.Get("rules").Array() {
			warns[application] = append(warns[application], rule.Str)
		}
		for _, rule := range o.Get("enforce").Array() {
			enforces[application] = append(enforces[application], rule.Str)
		}
		body.Overrides = append(body.Overrides, overrideRow{application, strings.Join(warns[application], ", "),
			strings.Join(enforces[application], ", "),
			o.Get("since").Time().UTC().Format(time.DateTime), command(r, "vertebra validation clear "+web.Quote(application))})
	}
	faults := body.FaultAnswer.Get("faults").Array()
	body.Missing, body.Omitted = web.Texts(body.FaultAnswer.Get("missing")), max(len(faults)-maxFaultRows, 0)
	for _, f := range faults[:min(len(faults), maxFaultRows)] {
		row := faultRow{
			ruleCount:   ruleCount{f.Get("service").Str, f.Get("rule").Str, f.Get("rejected").Num, f.Get("warned").Num},
			Application: f.Get("application").Str, Field: f.Get("field").Str,
			Last: f.Get("last").Time().UTC().Format(time.DateTime),
		}
		switch {
		case f.Get("form").Bool():
			row.offer(r, "Only warn", "warn", warns[row.Application])
		case f.Get("national").Bool():
			row.offer(r, "Enforce", "enforce", enforces[row.Application])
		}
		body.Faults = append(body.Faults, row)
	}
	c.pages.Render(w, http.StatusOK, "validation", c.page(r, "Validation", validationPath, body))
}
