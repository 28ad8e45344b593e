package e2e

import (
	"fmt"
	"strings"
	"testing"

	"vertebra/api/framework/directory"
)

func TestOrganisationSearch(t *testing.T) {
	t.Parallel()
	const search, rows = "/ORD/2-0-0/organisations?", `[
		{"succession":{"old":"B02","new":"B01"}}, {"succession":{"old":"B99","new":"B01"}},
		{"organisation":{"code":"B02","name":"OLD MILL","primaryRole":"RO177","closed":"2026-11-20","postcode":"HX11 1AA",
			"parent":{"type":"RE4","code":"02T","left":"2020-01-01"}}},
		{"organisation":{"code":"B01","name":"Millbrook","primaryRole":"RO177","otherRole":"RO76","postcode":"HX1 2AB",
			"parent":{"type":"RE4","code":"02T"}}},
		{"organisation":{"code":"R01","name":"INFIRMARY","primaryRole":"RO198"}}]`
	r := newPersonaRig(t, nil)
	r.call("", "POST", loadRowsPath, rows).is(200, "changed", "5")
	r.call("", "GET", search+"Status=Active", "").is(200, ":X-Total-Count", "3")
	r.cluster.Time = r.cluster.Time.AddDate(0, 0, 1)
	writes := r.cluster.Writes()
	r.call("", "POST", loadRowsPath, rows).is(200, "unchanged", "5")
	if r.cluster.Writes() != writes {
		t.Error("loading the same rows again wrote to the log")
	}
	r.call("", "POST", loadRowsPath, strings.Replace(rows, "INFIRMARY", "HOSPITAL", 1)).is(200, "changed", "1")
	r.call("", "POST", loadRowsPath, strings.Replace(rows, "R01", "R/1", 1)).is(400)

	for query, want := range map[string]string{
		"name=mill": "B01,B02", "Name=hospital&_format=json": "R01", "PostCode=hx1+2": "B01", "Status=inactive": "B02",
		"PostCode=HX1+1": "", "PostCode=HX11": "B02", "PostCode=HX12": "", "PostCode=HX12AB": "B01", "PostCode=HX1": "B01,B02",
		"OrgRecordClass=RC2": "R01", "LastChangeDate=2026-11-21": "R01", "Roles=RO76,,ro198": "B01,R01", "Roles=RO1": "",
		"PrimaryRoleId=RO76": "", "NonPrimaryRoleId=RO76": "B01", "RelStatus=active": "B01",
		"RelTypeId=RE4&TargetOrgId=02t&RelStatus=Inactive": "B02", "Name=l&Limit=1&Offset=1": "B02", "Name=l&Offset=9": "",
	} {
		if got := r.call("", "GET", search+query, "").is(200).get("Organisations.#.OrgId"); strings.ReplaceAll(got, `"`, "") != "["+want+"]" {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
	for _, query := range []string{"", "Limit=5", "Town=a", "Name=", "Name=a&name=b", "Name=a&Limit=1001", "Name=a&Offset=-1",
		"Status=open", "LastChangeDate=20261120", "Name=%"} {
		r.call("", "GET", search+query, "").is(400, "errorCode", "400")
	}
	r.call("", "GET", search+"Name=l&Limit=1&offset=1", "").is(200, ":Next-Page", "http://example.com"+search+"Limit=1&Name=l&Offset=2")
	r.call("", "GET", search+"Name=l&Limit=1&offset=2", "").is(200, ":Next-Page", "", ":X-Total-Count", "3")
	r.call("", "GET", "/ORD/2-0-0/sync?LastChangeDate=2026-05-20", "").is(200, "@valid.Organisations.#", "3")
	r.call("", "GET", "/ORD/2-0-0/sync?LastChangeDate=2026-05-19", "").is(400)
	r.call("", "GET", "/ORD/2-0-0/organisations/B99", "").is(404)
	r.call("", "GET", "/ORD/2-0-0/organisations/b01", "").is(200, "Organisation.Contacts", "",
		"Organisation.Succs.Succ.#.Type", `["Predecessor","Predecessor"]`, "Organisation.Succs.Succ.#.Target.PrimaryRoleId.id", `["RO177"]`)
}

func TestDirectoryLoadSplitsLargeBatches(t *testing.T) {
	t.Parallel()
	var rows []string
	for i := range directory.MaxLoadRows { // each & takes six bytes when stored
		rows = append(rows, fmt.Sprintf(`{"organisation":{"code":"R%03d","primaryRole":"RO198","name":%[2]q,"town":%[2]q}}`, i, strings.Repeat("&", 200)))
	}
	r := newPersonaRig(t, nil)
	r.call("", "POST", loadRowsPath, "["+strings.Join(rows, ",")+"]").is(200, "changed", "500", "unchanged", "0")
	if r.cluster.Writes() != 2 {
		t.Errorf("got %d transactions, want 2", r.cluster.Writes())
	}
}

func TestSystemRegistry(t *testing.T) {
	t.Parallel()
	const system = `{"asid":"200000000002","ods":"rr8","partyKey":"K1","interactions":[{"id":"a","address":"https://a.example/x"},{"id":"b"}]}`
	r := newPersonaRig(t, nil, "app")
	r.call("", "POST", "/admin/v1/organisations", `{"ods":"RR9","asids":["200000000009"]}`).is(200)
	for field, values := range map[string][]string{
		"asid": {`"2"`, `"200000000009"`}, "ods": {""}, "timeout": {"301"}, "concurrency": {"-1"}, "partyKey": {`"a b"`},
		"interactions.1.id":      {`""`, `"a"`},
		"interactions.0.address": {`"http://a.example"`, `"https://u@a.example"`, `"https://a.example?"`, `"https://a.example/.."`, `"a.example"`},
	} {
		for _, value := range values {
			r.call("", "POST", systemsPath, withJSON(system, field, value)).is(400)
		}
	}
	find := func(token, partyKey string, headers ...string) personaResponse {
		return r.call(token, "GET", "/spine-directory/FHIR/R4/Endpoint?identifier=https://fhir.nhs.uk/Id/nhsServiceInteractionId|a"+
			"&identifier=https://fhir.nhs.uk/Id/nhsMhsPartyKey|"+partyKey, "", headers...)
	}
	r.call("", "POST", systemsPath, system).is(200)
	find("", "K1", "apikey", "key").is(401)
	r.call("", "POST", "/admin/v1/applications", `{"apiKey":"key"}`).is(200)
	id := find("", "K1", "apikey", "key").is(200, "entry.0.resource.managingOrganization.identifier.value", "RR8").get("entry.0.resource.id")

	r.call("", "POST", systemsPath, withJSON(system, "partyKey", `"K12"`)).is(200)
	find("app", "K1").is(200, "entry", "[]")
	find("app", "K12").is(200, "total", "1", "entry.0.resource.id", id)
	r.call("", "GET", systemsPath, "").is(200, "#", "1")
	r.call("", "GET", systemsPath+"?after=200000000002", "").is(200, "#", "0")
	r.call("", "DELETE", systemsPath+"?asid=200000000002", "").is(200)
	r.call("", "DELETE", systemsPath+"?asid=200000000002", "").is(404)
	find("app", "K12").is(200, "total", "0")
}
