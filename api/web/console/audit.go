package console

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/web"
)

const (
	// maxRows is how many rows of accesses the page lists.
	maxRows    = 300
	notANumber = "That is not an NHS number. Enter ten digits, ending in a valid check digit."
)

// auditPage is the body of the page "audit".
type auditPage struct {
	// The fields of the form. Credential is an auditor's token, or behind a gateway the name of an application.
	Number, User, From, Reason, Credential string
	Gateway                                bool
	// TokenCommand gets an auditor's token in a sandbox.
	TokenCommand     string
	Problem, Command string
	// Answer is nil until the form is submitted.
	Answer *web.Response
	// Total counts the accesses. More is set if Rows was truncated.
	Rows  []accessRow
	Total int
	More  bool
}

// accessRow groups one caller's accesses with the same minute, reason and outcome, because viewing a record takes
// several requests.
type accessRow struct {
	accessKind
	Operations, People []string
	Accesses           int
}

// accessKind is the grouping key of a row. Refusal is empty for successful accesses.
type accessKind struct{ Minute, User, Role, Caller, Reason, Refusal string }

// audit queries the audit log by patient or by user. The query and its reason are themselves audited.
func (c *Console) audit(w http.ResponseWriter, r *http.Request) {
	field := func(name string) string { return strings.Join(strings.Fields(r.PostFormValue(name)), " ") }
	p := auditPage{Number: field("number"), User: field("user"), Reason: field("reason"), Credential: field("credential"), Gateway: c.config.Gateway,
		From: cmp.Or(field("from"), time.Now().UTC().AddDate(0, 0, -30).Format(time.DateOnly))}
	if url := c.clientsURL(); c.config.Sandbox && url != "" {
		p.TokenCommand = `curl -d '{"persona":"app:auditor"}' ` + web.Quote(url+"/sandbox/v1/token")
	}
	number, isNumber := fhir.ReadNumber(p.Number)
	from, err := time.Parse(time.DateOnly, p.From)
	status := http.StatusBadRequest
	switch {
	case r.Method != http.MethodPost:
		status = http.StatusOK
	case (p.Number == "") == (p.User == ""):
		p.Problem = "Give either an NHS number or a user."
	case p.Number != "" && !isNumber:
		p.Problem = notANumber
	case err != nil:
		p.Problem = "The first day is not a date such as 2026-11-20."
	case p.Reason == "" || p.Credential == "":
		p.Problem = "Enter your credentials and a reason. Your identity and the reason are recorded in the audit log."
	default:
		header, flag := map[string]string{"Authorization": "Bearer " + web.Token(p.Credential)}, " --token-file T"
		if p.Gateway {
			header = map[string]string{"NHSD-Access-Mode": string(access.Application), "NHSD-Application-ID": p.Credential, "NHSD-Scopes": access.AuditScope}
			flag = " --application " + web.Quote(p.Credential)
		}
		header["Vertebra-Reason"] = p.Reason
		question, line := map[string]any{"from": from, "user": p.User}, "vertebra audit user "+web.Quote(p.User)
		if isNumber {
			question, line = map[string]any{"from": from, "nhsNumber": string(number)}, "echo "+string(number)+" | vertebra audit person"
		}
		p.Command = command(r, line+flag+" --reason "+web.Quote(p.Reason)+" --from "+from.Format(time.RFC3339))
		resp := c.call(r, "/admin/v1/accesses", question, header)
		p.Answer, status = &resp, resp.Status
		p.Rows, p.Total = accessesIn(resp.Body)
		p.Rows, p.More = p.Rows[:min(len(p.Rows), maxRows)], len(p.Rows) > maxRows
	}
	c.pages.Render(w, status, "audit", c.page(r, "Audit log", auditPath, p))
}

// accessesIn reads an export into rows, the newest first, and counts its accesses.
func accessesIn(export []byte) (rows []accessRow, total int) {
	at, counted := map[accessKind]int{}, map[string]bool{} // an access to people in several shards has a line for each
	for line := range bytes.Lines(export) {
		event := gjson.ParseBytes(line)
		if !gjson.ValidBytes(line) || !event.Get("subtype.0.code").Exists() { // cut off, or the signature
			continue
		}
		kind := accessKind{Minute: fmt.Sprintf("%.16s", utc(event.Get("recorded").Str)), Reason: event.Get("purposeOfEvent.0.text").Str}
		for i, agent := range event.Get("agent").Array() {
			who := web.Organisation(agent.Get("who"))
			if i == 0 {
				kind.User, kind.Role = who, agent.Get("role.0.coding.0.code").Str
			} else {
				kind.Caller = web.Join(", ", kind.Caller, who)
			}
		}
		if event.Get("outcome").Str != "0" {
			kind.Refusal = event.Get("outcomeDesc").Str
		}
		if _, seen := at[kind]; !seen {
			at[kind], rows = len(rows), append(rows, accessRow{accessKind: kind})
		}
		row := &rows[at[kind]]
		row.Operations = append(row.Operations, event.Get("subtype.0.code").Str)
		row.People = append(row.People, web.Texts(event.Get("entity.#.what.identifier.value"))...)
		if id := event.Get("id").Str; !counted[id] {
			counted[id] = true
			row.Accesses++
		}
	}
	for i, row := range rows {
		rows[i].Operations, rows[i].People = slices.Compact(slices.Sorted(slices.Values(row.Operations))), slices.Compact(slices.Sorted(slices.Values(row.People)))
	}
	slices.Reverse(rows)
	slices.SortStableFunc(rows, func(a, b accessRow) int { return cmp.Compare(b.Minute, a.Minute) })
	return rows, len(counted)
}

// utc formats a FHIR instant in UTC.
func utc(instant string) string {
	if t, err := time.Parse(time.RFC3339, instant); err == nil {
		return t.UTC().Format(time.DateTime)
	}
	return instant
}
