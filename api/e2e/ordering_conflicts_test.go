package e2e

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
)

// conflictSet lists writes for a merged patient, any two of which can conflict.
type conflictSet struct {
	// If set, prepare stores records before the merge.
	prepare func(*trial)
	writes  []raceWrite
	// events are life events that can conflict with each of the writes.
	events []raceWrite
	// read describes the records that a number finds, without their IDs and times.
	read func(p *trial, number string) string
}

type raceWrite struct {
	name    string
	request func(*trial) raceRequest
}

type raceRequest struct {
	as, method, url, body string
	headers               []string
}

// underBoth returns a write for the merged number and one for the surviving number. Their marks differ.
func underBoth(name string, request func(p *trial, number, mark string) raceRequest) []raceWrite {
	return []raceWrite{
		{name + " for the merged number", func(p *trial) raceRequest { return request(p, p.merged, "markA") }},
		{name + " for the survivor", func(p *trial) raceRequest { return request(p, p.survivor, "markB") }},
	}
}

func unmergeEvent() raceWrite {
	return raceWrite{"an unmerge", func(p *trial) raceRequest {
		body := identityBody(numberArg("patient", p.merged))
		return raceRequest{"user:backoffice", "POST", identityPath + "/Patient/$unmerge", body, nil}
	}}
}

var raceMark = regexp.MustCompile(`mark[A-Z]`)

// marksIn describes a response by its status and the marks in its body.
func marksIn(resp *httptest.ResponseRecorder) string {
	return fmt.Sprint(resp.Code, slices.Sorted(slices.Values(raceMark.FindAllString(resp.Body.String(), -1))))
}

func valueIn(resp *httptest.ResponseRecorder, path string) string {
	return gjson.Get(resp.Body.String(), path).String()
}

func conflictSets() []conflictSet {
	return slices.Concat(documentConflicts(), choiceConflicts(), registryConflicts())
}

func documentConflicts() []conflictSet {
	const clinician, documents = "user:clinician", producerPath + "/DocumentReference"
	readPointers := func(p *trial, n string) string { return marksIn(p.pointers(n)) }
	supersede := func(p *trial, n, mark string) raceRequest {
		return raceRequest{clinician, "POST", documents, ownPointer(n, "description", strconv.Quote(mark),
			"relatesTo", `[{"code":"replaces","target":{"identifier":{"value":"`+p.id+`"}}}]`), nil}
	}
	return []conflictSet{{
		prepare: func(p *trial) { p.id = p.create(clinician, documents, ownPointer(p.merged, "description", `"markZ"`)) },
		writes: append(underBoth("a supersede", supersede),
			raceWrite{"another supersede", func(p *trial) raceRequest { return supersede(p, p.survivor, "markC") }}),
		read: readPointers,
	}, {
		writes: underBoth("a conditional create", func(_ *trial, n, mark string) raceRequest {
			body := ownPointer(n, "description", strconv.Quote(mark))
			return raceRequest{clinician, "POST", documents, body, []string{ifNoneExist, "type=" + crisisPlan}}
		}),
		read: readPointers,
	}, {
		writes: underBoth("a summary", func(p *trial, n, mark string) raceRequest {
			body := withJSON(summaryOf(n, uuid.NewString()), "entry.1.resource.id", strconv.Quote(mark),
				"entry.0.resource.subject.reference", `"Patient/`+mark+`"`)
			if n == p.merged {
				body = withJSON(body, "timestamp", `"2020-12-13T10:00:00+00:00"`)
			}
			return raceRequest{clinician, "POST", scr + "/Bundle", body, nil}
		}),
		read: func(p *trial, n string) string { return marksIn(p.summary(n)) },
	}, {
		writes: underBoth("a referral", func(_ *trial, n, mark string) raceRequest {
			body := referralMessage(n, msgFocus+"note", `[{"text":"`+mark+`"}]`)
			return raceRequest{"app:bars:X27", "POST", bars + "/$process-message", body, barsHeaders("X27", centre)}
		}),
		read: func(p *trial, n string) string {
			return marksIn(p.send("app:bars:X27", "GET", bars+"/ServiceRequest"+ofPatient+n, "", barsHeaders("X27", centre)...))
		},
	}}
}

func choiceConflicts() []conflictSet {
	const clinician = "user:clinician"
	permit := func(code string) []raceWrite {
		return underBoth("the permission "+code, func(_ *trial, n, _ string) raceRequest {
			return raceRequest{clinician, "POST", scr + "/$setPermission", permissionOf(n, code), nil}
		})
	}
	consent := func(status string) []raceWrite {
		return underBoth("an "+status+" Consent", func(p *trial, n, _ string) raceRequest {
			return raceRequest{"user:ndop", "PUT", optOut + "/" + p.id, consentOf(n, status), nil}
		})
	}
	return []conflictSet{{
		prepare: func(p *trial) {
			p.permit(p.merged, "No")
			p.permit(p.survivor, "No")
		},
		writes: append(permit("Ask"), permit("No")[0]), events: []raceWrite{unmergeEvent()},
		read: func(p *trial, n string) string { return marksIn(p.summary(n)) },
	}, {
		prepare: func(p *trial) {
			p.create("user:ndop", optOut, consentOf(p.merged, "active"))
			p.id = p.create("user:ndop", optOut, consentOf(p.survivor, "active"))
		},
		writes: append(consent("inactive"), consent("active")[0]), events: []raceWrite{unmergeEvent()},
		read: func(p *trial, n string) string {
			own := p.send("user:ndop", "GET", optOut+"/"+p.id, "")
			return valueIn(p.consent(n), "entry.0.resource.status") + " " + valueIn(own, "status")
		},
	}, {
		writes: underBoth("invitation preferences", func(_ *trial, n, mark string) raceRequest {
			return raceRequest{clinician, "PUT", choicesPath + n, declining(mark), []string{"If-Match", `W/"0"`}}
		}),
		read: func(p *trial, n string) string { return marksIn(p.get(choicesPath + n)) },
	}, {
		writes: underBoth("a protection plan", func(p *trial, n, mark string) raceRequest {
			body := fmt.Sprintf(`{"nhsNumber":%q,"planType":"CPP","startDate":"2024-01-01","localAuthority":{"name":%q,
				"code":"E08000035","officeHoursPhone":"01134960001","emergencyDutyTeamPhone":"01134960002"}}`, n, mark)
			return raceRequest{"la:E08000035", "PUT", "/cpis/FHIR/R4/plans/" + n + "/CPP", body, nil}
		}),
		read: func(p *trial, n string) string {
			return marksIn(p.get("/cpis/FHIR/R4/CareTeam?setting=ED&care=scheduled&patient=" + n))
		},
	}}
}

func registryConflicts() []conflictSet {
	result := func(_ *trial, n, mark string) raceRequest {
		body := labDocument(n, "1", labReportAt+"conclusion", strconv.Quote(mark))
		return raceRequest{"app:lab", "POST", labPath, body, nil}
	}
	readResults := func(p *trial, n string) string { return marksIn(p.ask(oldGP, "GET", reportsPath+ofPatient+n, "")) }
	card := func(p *trial, n string) *httptest.ResponseRecorder {
		return p.ask("patient-access:"+n, "GET", pds+"/Coverage?subscriber:identifier="+n, "")
	}
	completion := raceWrite{"a completion", func(p *trial) raceRequest {
		return raceRequest{newGP, "PUT", gpTasks + "/" + p.id, taskStatus("completed"), []string{"If-Match", `W/"1"`}}
	}}
	return []conflictSet{{
		writes: underBoth("a result", result), read: readResults,
	}, {
		prepare: func(p *trial) { p.expect(p.ask("app:lab", "POST", labPath, labDocument(p.merged, "1")), 200) },
		writes:  underBoth("a corrected result", result), read: readResults,
	}, {
		writes: underBoth("an insurance card", func(p *trial, n, mark string) raceRequest {
			body := fmt.Sprintf(`{"resourceType":"Coverage","status":"active","identifier":[{"value":%q}],
				"subscriber":{"identifier":{"value":%q}},"period":{"end":"2040-12-31"},
				"beneficiary":{"identifier":{"value":"1"}},"payor":[{"identifier":{"value":"3"}}]}`, mark, n)
			headers := []string{"If-Match", card(p, n).Header().Get("Etag")}
			return raceRequest{"patient-access:" + n, "POST", pds + "/Coverage", body, headers}
		}),
		read: func(p *trial, n string) string { return marksIn(card(p, n)) },
	}, {
		writes: underBoth("an implant", func(_ *trial, n, mark string) raceRequest {
			return raceRequest{"app:implants", "POST", implantPath, hipImplant(n, "1", "note", `[{"text":"`+mark+`"}]`), nil}
		}),
		read: func(p *trial, n string) string { return marksIn(p.get(implantPath + ofPatient + n)) },
	}, {
		prepare: func(p *trial) { p.id = p.create(newGP, gpTasks, gpApplication(p.merged, "B86016")) },
		writes: append([]raceWrite{completion}, underBoth("an application", func(_ *trial, n, mark string) raceRequest {
			return raceRequest{newGP, "POST", gpTasks, gpApplication(n, "B86016", "description", strconv.Quote(mark)), nil}
		})...),
		read: func(p *trial, n string) string {
			tasks := p.ask("patient-access:"+n, "GET", gpTasks+ofPatient+n, "")
			return valueIn(tasks, "entry.#.resource.[description,status]") +
				valueIn(p.readPatient(n), "generalPractitioner.0.identifier.value")
		},
	}}
}
