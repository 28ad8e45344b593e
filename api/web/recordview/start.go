package recordview

import (
	"net/http"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

// startPage is the body of the page "start".
type startPage struct {
	Config
	// NotReady is the reason why the node is not accepting requests, if any.
	NotReady error
	Clock    string
	Examples []examplePatient
	// Searches holds example queries for a synthetic patient. Read, Find and Correct are curl commands for the same
	// patient.
	Searches            []string
	Read, Find, Correct string
}

// start serves the start page with the node's status. Only a sandbox shows an example patient.
func (v *view) start(w http.ResponseWriter, r *http.Request) {
	body := startPage{Config: v.Config, NotReady: v.Ready(), Clock: web.Date(v.Now().Format(time.RFC3339))}
	if body.NotReady != nil {
		v.pages.Render(w, http.StatusServiceUnavailable, "start", v.page(r, "Start", "/", body))
		return
	}
	client := v.client(r, session{})
	var candidates []string
	if v.Access == Sandbox {
		body.Examples = examplePatients
		candidates = web.Texts(client.Do(web.Request{Target: "/sandbox/v1/patients?n=20"}).Get("patients.#.nhsNumber"))
	}
	for _, number := range candidates {
		read := web.Request{Target: patientsPath + "/" + number}
		resp := client.Do(read)
		p := web.Patient{Result: gjson.ParseBytes(resp.Body), Now: v.Now()}
		born, err := time.Parse(time.DateOnly, p.Get("birthDate").Str)
		if p.Number() != number || p.Restricted() || p.Died() != "" || err != nil {
			continue
		}
		family, given := p.UsualName().Get("family").Str, p.UsualName().Get("given.0").Str
		body.Searches = []string{strings.ToLower(given+" "+family) + born.Format(" 2 1 06"), web.Number(number), strings.ToLower(family)}
		body.Read = client.Curl(read)
		body.Find = client.Curl(web.Request{Target: patientsPath + query("family", family, "birthdate", "eq"+p.Get("birthDate").Str)})
		if !p.Get(`telecom.#(use=="temp")`).Exists() { // a second temporary contact would be rejected
			body.Correct = client.Curl(web.Request{Method: http.MethodPatch, Target: read.Target,
				Header: map[string]string{"If-Match": resp.Header.Get("ETag"), "Content-Type": "application/json-patch+json"},
				Body:   `{"patches":[{"op":"add","path":"/telecom/-","value":{"system":"email","use":"temp","value":"try.me@example.com"}}]}`})
			break
		}
	}
	v.pages.Render(w, http.StatusOK, "start", v.page(r, "Start", "/", body))
}
