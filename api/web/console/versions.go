package console

import (
	"net/http"

	"vertebra/api/fhir"
	"vertebra/api/web"
)

// versionsPage is the body of the page "versions".
type versionsPage struct {
	Number, Problem, Command string
	// Answer is nil until the form is submitted.
	Answer *web.Response
	web.History
}

// versions shows the changes in each retained version of a patient's record.
func (c *Console) versions(w http.ResponseWriter, r *http.Request) {
	p, status := versionsPage{Number: r.PostFormValue("number")}, http.StatusOK
	switch number, ok := fhir.ReadNumber(p.Number); {
	case r.Method != http.MethodPost:
	case !ok:
		p.Problem, status = notANumber, http.StatusBadRequest
	default:
		resp := c.call(r, "/admin/v1/history", map[string]string{"nhsNumber": string(number)}, nil)
		p.Answer, status, p.Command = &resp, resp.Status, command(r, "echo "+string(number)+" | vertebra history")
		if resp.OK() {
			p.History = web.ReadHistory(resp, utc)
		}
	}
	c.pages.Render(w, status, "versions", c.page(r, "Versions of a record", versionsPath, p))
}
