package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/workloads"
)

// extracts is a workload that exports one practice while its patients change, with the previous export's time as
// _since. Each export must contain exactly the patients that changed between the two kick-offs, as of the second. A
// round of invitations must then list each patient once.
type extracts struct{ Jobs []extractJob }

// extractJob maps each patient in a job's files to the version, or to 1 for an invitation. Duplicates add up.
type extractJob struct {
	At        time.Duration
	Want, Got map[string]uint64
}

const extractedPeople = 4

func (e *extracts) work(w *world, ready func()) {
	c, clerk := w.client("warehouse", http.Header{"Nhsd-Access-Mode": {"application-restricted"}, "Nhsd-Application-Id": {"warehouse"},
		"Nhsd-Scopes": {"bulk:export bulk:group bulk:call"}, "Content-Type": {"application/fhir+json"}}), w.client("extracted", clinician())
	defer c.Close()
	defer clerk.Close()
	current, changed, everybody := map[string]uint64{}, map[string]uint64{}, map[string]uint64{}
	for i := range extractedPeople {
		p := patient{Place: firstExtracted + i}
		clerk.load(p.resource("X99999"))
		current[p.number()] = clerk.send(httpPort, p.read()).Version()
		changed[p.number()], everybody[p.number()] = current[p.number()], 1
	}
	ready() // an older release rejects the service until the upgrade is over
	made := c.send(httpPort, post(workloads.BulkData+"/Group", `{"resourceType":"Group","modifierExtension":[{"url":"http://hl7.org/fhir/uv/bulkdata/StructureDefinition/member-filter",`+
		`"valueExpression":{"language":"application/x-fhir-query","expression":"Patient?general-practitioner=X99999"}}]}`))
	group, since := "Group/"+gjson.GetBytes(made.Body, "id").Str, ""
	for round := 0; c.expect(http.StatusCreated, "a group", made) && c.rest(4*time.Minute); round++ {
		want, request := maps.Clone(changed), workloads.ExportPatients(group, since)
		calls := round%3 == 2
		if calls {
			want, request = everybody, post(workloads.BulkData+"/"+group+"/$call",
				`{"resourceType":"Parameters","parameter":[{"name":"category","valueCoding":{"code":"c%d"}},`+
					`{"name":"round","valueString":"1"},{"name":"interval","valueString":"P1Y"}]}`, round/6)
		}
		poll, err := workloads.StartExport(c.sender(), request)
		if !c.passed(err) {
			return
		}
		number := patient{Place: firstExtracted + c.rng.IntN(extractedPeople)}.number()
		patch := call.Patch(number, fmt.Sprint(current[number]), fmt.Appendf(nil, `{"patches":[{"op":"add","path":"/multipleBirthInteger","value":%d}]}`, 1+current[number]%9))
		if !clerk.expect(http.StatusOK, "a change", clerk.send(httpPort, patch)) {
			return
		}
		if got, at := e.fetch(c, poll); got != nil {
			e.Jobs = append(e.Jobs, extractJob{w.bus.Now(), want, got})
			if !calls {
				changed, since = map[string]uint64{}, "&_since="+at
			}
		}
		current[number]++
		changed[number] = current[number]
	}
}

// fetch waits for a job, and returns its contents and time, or nil if there are none. A job may fail if its record was
// committed minutes after its snapshot.
func (e *extracts) fetch(c *client, poll call.Request) (got map[string]uint64, at string) {
	var a call.Response
	done := c.until("a job", func(m *machine) (err error) {
		if a, err = c.Send(c.w.ctx, m.address(httpPort), poll); err == nil && !bytes.Contains(a.Body, []byte("no longer kept")) && a.Status != http.StatusOK {
			err = errors.New(http.StatusText(a.Status))
		}
		return err
	})
	if !done || a.Status != http.StatusOK {
		return nil, ""
	}
	got = map[string]uint64{}
	err := workloads.ReadExport(c.sender(), a.Body, func(line []byte) {
		if invited, is := strings.CutPrefix(gjson.GetBytes(line, "subject.reference").Str, "Patient/"); is {
			got[invited]++
		} else {
			got[gjson.GetBytes(line, "id").Str] += gjson.GetBytes(line, "meta.versionId").Uint()
		}
	})
	if !c.passed(err) {
		return nil, ""
	}
	return got, gjson.GetBytes(a.Body, "transactionTime").Str
}

func (e *extracts) check(v *verdict) {
	for _, job := range e.Jobs {
		v.checked++
		if !maps.Equal(job.Want, job.Got) {
			v.report("extract not of its moment", "%+v", job)
		}
	}
}
