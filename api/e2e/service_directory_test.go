package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"vertebra/api"
	"vertebra/api/adapter"
	"vertebra/api/fhir/schema"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/backend"
	"vertebra/api/server/edge"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/versions"
	"vertebra/storage/record"
)

const firstCapacity = `entry.0.resource.extension.#(url=="urn:vertebra:capacity").valueCode`

// newDentistRig has a dentist of X26 with the ID 1, at the centre of the district LS1.
func newDentistRig(t *testing.T) *barsRig {
	r := newBarsRig(t)
	r.call("", "POST", loadRowsPath, `[{"area":{"code":"LS1","latitude":53,"longitude":-1}},
		{"area":{"code":"LS1 6","latitude":53.1,"longitude":-1}},{"area":{"code":"LS16","latitude":53.2,"longitude":-1}}]`).
		is(200, "changed", "3")
	r.as("X26", centre, "PUT", "/HealthcareService/1", dentistBody("X26", "1", 53, -1)).is(201)
	return r
}

func TestServiceDirectoryDistances(t *testing.T) {
	t.Parallel()
	r := newDentistRig(t)
	for query, km := range map[string]string{
		"postcode=LS1+6AE": "11.1", "postcode=+l+s16ae": "11.1", "postcode=ls1%C2%A06": "11.1", "postcode=LS1+5AE": "0",
		"postcode=LS166AE": "22.2", "postcode=LS16": "22.2", "postcode=LS16&distance=22": "",
		"postcode=LS1&distance=0": "0", "postcode=LS16&distance=0": "",
		"location.near=53.54|-1": "60", "location.near=53.55|-1": "", "location.near=53.54|-1||km": "60",
		"location.near=54|-1|100": "", "location.near=54|-1|100|mi": "111.2",
		"location.near=53|-1&open-at=2027-07-02T18:30:00+01:00&age=0&capacity=Red,+green&_count=500": "0",
	} {
		for _, as := range []string{"app", "patient-access:" + self} {
			response := r.call(as, "GET", findDentists+"&"+query, "").is(200)
			got := response.get("entry.0.search.extension.0.valueDistance.value")
			if err := validate.JSON(schema.R4, response.Body.Bytes()); err != nil || got != km {
				t.Errorf("%s: the distance is %q, want %q (%v)", query, got, km, err)
			}
		}
	}
}

func TestServiceDirectoryErrorsNameTheField(t *testing.T) {
	t.Parallel()
	r := newDentistRig(t)
	writes := r.cluster.Writes()
	names := func(response personaResponse, field, sent string) {
		t.Helper()
		if response.Code != 400 || !strings.Contains(response.Body.String(), field) {
			t.Errorf("%s: got %d %s, want an error about %s", sent, response.Code, response.Body, field)
		}
	}
	names(r.call("app", "GET", serviceDirectory+"?age=4", ""), "service-type", "no need")
	for query := range strings.FieldsSeq(`gender=male service-type=a specialty= specialty=a,,b specialty=urn:t|
		location.near=53 location.near=53,-1 location.near=91|0 location.near=0|181 location.near=NaN|0
		location.near=0|0|-1 location.near=0|0|161 location.near=0|0|101|mi location.near=0|0|1|m
		location.near=0|0|1|km|1 postcode=ZE1+1AA postcode=Leeds postcode=LS1&location.near=0|0 distance=5
		distance=Inf&postcode=LS1 age=-1 age=4.5 age=1&age=2 open-at=2027-07-02 open-at=2027-07-02T10:00:00
		capacity=blue capacity=red, _count=0 _count=all _after=1 specialty=a` + strings.Repeat(",a", 50)) {
		field, _, _ := strings.Cut(query, "=")
		names(r.call("app", "GET", findDentists+"&"+query, ""), field, query)
	}
	valid := capacityBody("red", "60")
	for field, bodies := range map[string][]string{
		"JSON": {"", "{"}, "resourceType": {"[]"}, "status": {capacityBody("blue", "1"), `{"resourceType":"Parameters"}`},
		"minutes": {capacityBody("red", ""), capacityBody("red", "0"), capacityBody("amber", "7201"),
			capacityBody("red", "1.5"), capacityBody("red", `"60"`), capacityBody("green", "-1")},
		"hours":        {withJSON(valid, "parameter.1.name", `"hours"`)},
		"parameter[2]": {withJSON(valid, "parameter.2", `{"name":"status","valueCode":"green"}`)},
		"colour":       {withJSON(valid, "colour", `"red"`)},
	} {
		for _, body := range bodies {
			names(r.call("app:bars:X26", "POST", capacityPath("1"), body), field, body)
		}
	}
	names(r.call("", "POST", loadRowsPath, `[{"area":{"code":"M1"}},{"area":{"code":"M2","latitude":91}}]`), "latitude", "rows")
	if r.cluster.Writes() != writes {
		t.Error("a rejected request stored something")
	}
}

func TestServiceDirectoryCapacity(t *testing.T) {
	t.Parallel()
	r := newDentistRig(t)
	is := func(status string) {
		t.Helper()
		r.call("app", "GET", findDentists, "").is(200, firstCapacity, status)
	}
	set := func(status, minutes string, headers ...string) personaResponse {
		return r.call("app:bars:X26", "POST", capacityPath("1"), capacityBody(status, minutes), headers...).is(200)
	}
	for _, other := range []string{"app:bars:X27", "user:clinician", "patient-access:" + self} {
		r.call(other, "POST", capacityPath("1"), capacityBody("red", "1")).is(403)
	}
	r.call("app:bars:X26", "POST", capacityPath("2"), capacityBody("red", "1")).is(404)
	is("green")

	first := uuid.NewString()
	until := set("red", "7200", "X-Request-ID", first).get("parameter.1.valueInstant")
	r.as("X26", centre, "PUT", "/HealthcareService/1", dentistBody("X26", "1", 54, -1)).is(200)
	r.advance(120*time.Hour - time.Second)
	is("red")
	r.advance(time.Second)
	is("green")
	set("amber", "5")
	set("red", "7200", "X-Request-ID", first).is(200, "parameter.1.valueInstant", until)
	is("amber")
	set("green", "")
	is("green")

	set("red", "60")
	r.as("X26", centre, "DELETE", "/HealthcareService/1", "").is(200)
	r.as("X27", centre, "PUT", "/HealthcareService/1", dentistBody("X27", "1", 53, -1)).is(201)
	is("green")
}

func TestServiceDirectoryLimitsPostcodes(t *testing.T) {
	t.Parallel()
	r := newDentistRig(t)
	r.update(directory.Subject, func(tx *txn.Tx) error {
		txn.Table[int]{}.Put(tx, directory.IndexKey("postcodes"), directory.MaxAreas-1)
		return nil
	})
	load := func(code string) personaResponse {
		return r.call("", "POST", loadRowsPath, `[{"area":{"code":"`+code+`","latitude":50,"longitude":0}}]`)
	}
	load("M1").is(200, "changed", "1")
	load("M2").is(400)
	load("M1").is(200, "unchanged", "1")
	load("LS1").is(200, "changed", "1")
}

// storeServices writes nothing but the resources, with the keys that every release uses.
func storeServices(t testing.TB, c backend.Cluster, bodies map[string]string) {
	const register = record.Subject(record.ControlPrefix + "referral-services")
	err := backend.Update(t.Context(), c, register, func(tx *txn.Tx) error {
		for id, body := range bodies {
			key := record.Key{Subject: register, Table: record.HealthcareServices, Rest: "id/" + id}
			tx.BlindWrite(record.Write{Key: key, Version: 1, Body: []byte(body)})
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestServiceDirectoryFindsWhatEarlierReleasesStored(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		skipToTestDate(t)
		config, services := cluster.Config{NodeID: "n1", Dir: t.TempDir(), Shards: 1}, api.NewNode()
		earlier := adapter.Node{Node: clustertest.StartNode(t, services.ConfigureSearch(config))}
		storeServices(t, earlier, map[string]string{"1": dentistBody("X26", "1", 53, -1)})
		earlier.Close()

		s := openSpine(t, services, clustertest.StartNode(t, services.Configure(config)))
		s.await("the cluster's version", func() bool { return s.Writes(versions.Newest) })

		storeServices(t, s, map[string]string{"2": dentistBody("X26", "2", 53.1, -1)})
		s.expect(s.ask("app", "GET", findDentists+"&location.near=53.0987654321|-1", ""), 200, resourceIDs, `["2","1"]`)
		if entries := fmt.Sprintf("%+v", s.accesses); strings.Contains(entries, "53.0987654321") {
			t.Errorf("the audit log has the place: %s", entries)
		}
		s.begin(t)
		s.expect(s.ask("app", "GET", findDentists, ""), 200, "total", "0")
	})
}

// laggingCluster is a node that lacks a write to one table of the control group.
type laggingCluster struct {
	*apitest.Cluster
	table record.Table
}

func (c laggingCluster) View(ctx context.Context, subject record.Subject, f base.Freshness) (backend.View, error) {
	if slices.Contains(f.Tables, c.table) {
		return nil, base.ErrUnavailable
	}
	return c.Cluster.View(ctx, subject, f)
}

func TestServiceDirectoryIsUnavailableOnALaggingNode(t *testing.T) {
	t.Parallel()
	for table, status := range map[record.Table]int{
		record.HealthcareServices: 503, record.ServiceCapacities: 503, record.DirectoryOrganisations: 503, record.Settings: 200,
	} {
		r := newPersonaRig(t, func(c *apitest.Cluster) edge.Cluster { return laggingCluster{c, table} }, "app")
		r.call("app", "GET", findDentists, "").is(status)
	}
}

func TestServiceDirectoryFindsAndReadsAProvidersServices(t *testing.T) {
	t.Parallel()
	r := newDentistRig(t)
	r.as("X26", centre, "PUT", "/HealthcareService/2", dentistBody("X26", "2", 53, -1, "type", "")).is(201)
	r.as("X26", centre, "PUT", "/HealthcareService/3", dentistBody("X26", "3", 53, -1, "active", "false")).is(201)
	const byProvider = serviceDirectory + "?organization.identifier=" + odsCode + "|"
	r.call("app", "GET", byProvider+"x26&_format=application/fhir+json", "").is(200,
		"entry.#.resource.id", `["1","2","2000099991"]`, "entry.0.fullUrl", "https://spine.example"+serviceDirectory+"/1")
	r.call("app", "GET", byProvider+"X26&service-type=dentist", "").is(200, "total", "1")
	r.call("app", "GET", byProvider+"ZZ999", "").is(200, "total", "0")
	r.call("app", "GET", byProvider, "").is(400)
	r.call("app", "GET", byProvider+"X26&_format=xml", "").is(400)

	r.call("app", "GET", serviceDirectory+"/1", "").is(200, "comment", "For staff", "extension.0.valueCode", "green")
	r.call("patient-access:"+self, "GET", serviceDirectory+"/1", "").is(200, "id", "1", "comment", "")
	r.call("app", "GET", serviceDirectory+"/3", "").is(404)
	r.call("app", "GET", serviceDirectory+"/4", "").is(404)
}
