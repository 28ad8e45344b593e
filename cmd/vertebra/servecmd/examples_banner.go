package servecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/node"
)

// DemographicsPath is the base path of the demographics API.
const DemographicsPath = "/personal-demographics/FHIR/R4"

// maxTryCandidates limits the search for an example patient. Few are restricted, dead or merged, so the first usually
// qualifies.
const maxTryCandidates = 50

// example is the patient used in the example requests. The values are read from the node instead of the generator, so
// that the requests match the stored record.
type example struct {
	number, etag              string
	family, birthDate, gender string
}

// printExamples prints the sandbox's addresses and three example commands. also lists the URLs of the other nodes.
func (f *fleet) printExamples(ctx context.Context, s node.Settings, running *node.Running, admin *node.AdminServer, also []string) error {
	base := "http://" + running.HTTPAddress
	// For an empty sandbox: seed a patient, read the record, and list the patients.
	seed := `{"seed":{"patients":["` + SeedNumber + `"]}}`
	lines := []string{
		curl(base+"/sandbox/v1/seed", header("Content-Type: application/json"), "-d "+cli.ShellQuote(seed)),
		curl(base + DemographicsPath + "/Patient/" + SeedNumber),
		curl(base + "/sandbox/v1/patients?n=5"),
	}
	switch {
	case s.Access == node.AccessStrict:
		// The services need a token, so seed a patient, list the patients, and register an application.
		lines = []string{lines[0], lines[2],
			"vertebra access app my-system --scope urn:nhsd:apim:app:level3:personal-demographics-service --admin " + admin.Address()}
	case s.Patients > 0:
		person, ok, err := f.findExample(ctx, base, s)
		if err != nil {
			return fmt.Errorf("example requests: %w", err)
		}
		if ok {
			lines = person.lines(base)
		} else if person.number == "" { // a reset has deleted them
			s.Patients = 0
		}
	}
	nodes, data := "one node", "in "+s.Data
	if s.Nodes > 1 {
		nodes = fmt.Sprintf("%d nodes", s.Nodes)
	}
	if s.TemporaryData {
		data = "in a temporary folder, removed at exit"
	}
	var token, others string
	if s.Access != node.AccessStrict { // strict mode has no persona tokens
		token = "  token     curl -d '{\"persona\":\"user:clinician\"}' " + base + "/sandbox/v1/token\n"
	}
	if len(also) > 0 {
		others = "  also at   " + strings.Join(also, " ") + "\n"
	}
	fmt.Fprintf(f.runner.Stdout, `vertebra: a sandbox of %s, %d synthetic patients, data %s

  browse    %s
  console   http://%s/console/
  FHIR      %s%s
  gRPC      %s
  manual    %s/manual
  docs      %s/docs
  sandbox   %s/sandbox/v1/
%s  metrics   http://%s/metrics
%s
Try

%s
`, nodes, s.Patients, data, base, admin.Address(), base, DemographicsPath, running.GRPCAddress,
		base, base, base, token, admin.Address(), others, strings.Join(lines, "\n\n"))
	return nil
}

// findExample returns the first synthetic patient that is alive, unrestricted and not merged. If there is none, ok is
// false, and e is one of those that exist.
func (f *fleet) findExample(ctx context.Context, base string, s node.Settings) (e example, ok bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	person := f.runner.People(s.Seed)
	for i := range min(s.Patients, maxTryCandidates) {
		found, ok, err := readExample(ctx, base, NumberOf(person(i, nil)))
		if err != nil {
			return e, false, err
		}
		if ok {
			return found, true, nil
		}
		e = cmp.Or(e, found)
	}
	return e, false, nil
}

// NumberOf returns the NHS number in a generated NDJSON line.
func NumberOf(line []byte) string {
	if id := gjson.GetBytes(line, "resource.id"); id.Exists() {
		return id.String()
	}
	return gjson.GetBytes(line, "id").String()
}

// maxPatientBytes limits the size of a Patient response.
const maxPatientBytes = 1 << 20

// readExample reads a patient. ok is false if the patient is unsuitable as an example.
func readExample(ctx context.Context, base, number string) (e example, ok bool, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+DemographicsPath+"/Patient/"+url.PathEscape(number), nil)
	if err != nil {
		return e, false, err
	}
	request.Header.Set("X-Request-ID", uuid.NewString())
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return e, false, errors.Unwrap(err) // without the URL, which holds the number
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxPatientBytes))
	if err != nil || response.StatusCode != http.StatusOK {
		return e, false, err
	}
	get := func(path string) string { return gjson.GetBytes(body, path).String() }
	e = example{
		number: get("id"), etag: response.Header.Get("ETag"),
		family:    get(`name.#(use=="usual").family`),
		birthDate: get("birthDate"), gender: get("gender"),
	}
	// The patient must not be merged, must be traceable, and must accept the example's email address.
	ok = e.number == number && e.etag != "" && e.family != "" && len(e.birthDate) == len("2006-01-02") && e.gender != "" &&
		get("meta.security.0.code") == "U" && get("deceasedDateTime") == "" && get(`telecom.#(use=="temp")`) == ""
	return e, ok, nil
}

// lines returns three example requests: a read by NHS number, a trace and an update.
func (e example) lines(base string) []string {
	trace := url.Values{"family": {e.family}, "gender": {e.gender}, "birthdate": {"eq" + e.birthDate}}
	patch := `{"patches":[{"op":"add","path":"/telecom/-","value":{"system":"email","use":"temp","value":"try.me@example.com"}}]}`
	person := base + DemographicsPath + "/Patient/" + e.number
	return []string{
		curl(person),
		curl(base + DemographicsPath + "/Patient?" + trace.Encode()),
		curl(person, "-X PATCH", header("If-Match: "+e.etag), header("Content-Type: application/json-patch+json"), "-d "+cli.ShellQuote(patch)),
	}
}

// SeedNumber is a valid NHS number of the 999 range, for a sandbox without people.
const SeedNumber = "9990000018"

// curl returns a curl command for a POSIX shell. Each has a new request ID, because a repeated ID replays the earlier
// response.
func curl(target string, options ...string) string {
	line := "curl -i " + header("X-Request-ID: "+uuid.NewString())
	for _, o := range options {
		line += " " + o
	}
	return line + " " + cli.ShellQuote(target)
}

func header(h string) string { return "-H " + cli.ShellQuote(h) }
