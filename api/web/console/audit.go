package console

import (
	"bytes"
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/access"
	"vertebra/api/fhir"
	"vertebra/api/web"
)

const (
	// maxAccesses is how many accesses the page lists.
	maxAccesses = 300
	notANumber  = "That is not an NHS number: it has ten digits, and the last one checks the others."
)

// auditPage is the body of the page "audit".
type auditPage struct {
	// The fields of the form. Credential is an auditor's token, or behind a gateway the name of an application.
	Number, User, From, Reason, Credential string
	Gateway                                bool
	// TokenCommand gets an auditor's token in a sandbox.
	TokenCommand     string
	Problem, Command string
	// Answer is nil until a question was asked.
	Answer   *web.Answer
	Accesses []accessRow
	Total    int
}

type accessRow struct {
	When, User, Caller, Operation, Outcome, Reason string
	People                                         []string
	Refused                                        bool
}

// audit asks who looked at a person, or at whom a user looked. The question is written down with its reason.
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
		p.Problem = "Say who you are and why you ask: both are written down."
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
		answer := c.call(r, "/admin/v1/accesses", question, header)
		p.Answer, p.Accesses, status = &answer, accessesIn(answer.Body), answer.Status
		p.Total, p.Accesses = len(p.Accesses), p.Accesses[:min(len(p.Accesses), maxAccesses)]
	}
	c.pages.Render(w, status, "audit", c.page(r, "Who looked", auditPath, p))
}

// accessesIn reads an export, and returns each access once, the newest first.
func accessesIn(export []byte) (rows []accessRow) {
	at := map[string]int{} // an access to people in several shards has a line for each
	for line := range bytes.Lines(export) {
		event := gjson.ParseBytes(line)
		if !gjson.ValidBytes(line) || !event.Get("subtype.0.code").Exists() { // cut off, or the signature
			continue
		}
		people := web.Texts(event.Get("entity.#.what.identifier.value"))
		if i, seen := at[event.Get("id").Str]; seen {
			rows[i].People = append(rows[i].People, people...)
			continue
		}
		var agents []string
		for _, agent := range event.Get("agent").Array() {
			agents = append(agents, web.Organisation(agent.Get("who")))
		}
		agents = append(agents, "")
		at[event.Get("id").Str] = len(rows)
		rows = append(rows, accessRow{
			When: event.Get("recorded").Str, User: agents[0], Caller: web.Join(", ", agents[1:]...), Operation: event.Get("subtype.0.code").Str,
			Outcome: event.Get("outcomeDesc").Str, Reason: event.Get("purposeOfEvent.0.text").Str, People: people, Refused: event.Get("outcome").Str != "0",
		})
	}
	slices.SortStableFunc(rows, func(a, b accessRow) int { return cmp.Compare(b.When, a.When) })
	for i, row := range rows {
		rows[i].When = utc(row.When)
		slices.Sort(row.People)
		rows[i].People = slices.Compact(row.People)
	}
	return rows
}

// utc writes a FHIR instant as the console writes times.
func utc(instant string) string {
	if t, err := time.Parse(time.RFC3339, instant); err == nil {
		return t.UTC().Format(time.DateTime)
	}
	return instant
}
