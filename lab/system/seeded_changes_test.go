package system

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/api/server/edge"
	"vertebra/api/services/demographics"
	"vertebra/api/services/events"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// TestSeededChangesHaveTheRecordedEffects runs random loads, patches and corrections through the hooks of all services,
// and matches their events. It shows that an optimisation changes no byte of a mutation or a notification. After an
// intended change, run it with -rewrite.
func TestSeededChangesHaveTheRecordedEffects(t *testing.T) {
	t.Parallel()
	const golden = "testdata/patient_changes.txt"
	effects := effectLog{}
	for seed := range uint64(20) {
		runChanges(t, seed, effects)
	}
	var got strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(effects)) {
		fmt.Fprintf(&got, "%.8x %4d %s\n", sha256.Sum256(slices.Concat(effects[kind]...)), len(effects[kind]), kind)
	}
	if *rewriteTranscripts {
		if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if got.String() != string(want) {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

// effectLog holds encoded effects by kind, so that a difference names the kind that has changed.
type effectLog map[string][][]byte

func (l effectLog) add(t *testing.T, kind string, effect ...any) {
	encoded, err := json.Marshal(effect)
	if err != nil {
		t.Fatal(err)
	}
	l[kind] = append(l[kind], encoded)
}

// runChanges changes three patients. It matches some events at once, and others after further changes.
func runChanges(t *testing.T, seed uint64, effects effectLog) {
	source := changeSource{rand.New(rand.NewPCG(seed, 0)), time.Date(2025, 6, 1, 12, 0, 0, 0, time.UTC)}
	services, shard, registry := api.Declared(), recordtest.New(), subscribedRegistry(t)
	var outbox []events.Event
	for range 200 {
		source.now = source.now.Add(time.Duration(source.IntN(200)) * time.Hour)
		number := source.pick("9995000008", "9995000407", "9990000018")
		kind, change := source.change(number)
		m, err := runWithHooks(services, shard, record.Subject(number), source.now, change)
		if err != nil {
			effects.add(t, "rejected "+kind, err.Error())
			continue
		}
		m.Time = source.now.UnixMicro()
		effects.add(t, "accepted "+kind, m)
		for _, w := range m.Writes {
			effects.add(t, fmt.Sprintf("write to table %d", w.Key.Table), w)
		}
		shard.MustApply(t, m)
		for i, e := range m.Events {
			outbox = append(outbox, events.Event{Event: e, ID: fmt.Sprint(shard.Index, i), Index: shard.Index, Time: m.Time})
		}
		if source.IntN(2) == 0 {
			continue
		}
		for _, e := range outbox {
			notices, err := registry.Match(shard, e)
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range notices {
				effects.add(t, "notice of "+e.Type+" to "+n.Mailbox+n.Hook, n, n.Body, n.NeedsRecheck, n.Relay)
			}
		}
		outbox = nil
	}
}

// earlierEra presents every record as one of an earlier era.
type earlierEra struct{ record.Reader }

func (earlierEra) Era() uint64 { return math.MaxUint64 }

// runWithHooks runs a transaction and the services' hooks.
func runWithHooks(
	services edge.Services, r record.Reader, subject record.Subject, now time.Time, fn txn.Func,
) (record.Mutation, error) {
	tx := txn.Begin(earlierEra{r}, subject)
	tx.SetJumpTime(now)
	err := fn(tx)
	if err == nil && !tx.Pending().IsZero() {
		err = services.OnMutation(tx, now)
	}
	return tx.End(err)
}

// subscribedRegistry returns a registry whose subscriptions between them use every detail of an event.
func subscribedRegistry(t *testing.T) *events.Registry {
	registry := &events.Registry{Index: events.NewIndex(), Areas: events.NewAreas(), Stages: &events.StageCache{}}
	add := func(s events.Subscription) {
		body, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		registry.Index.Put(record.Key{Subject: events.RegistrySubject, Table: record.Subscriptions, Rest: s.ID}, body)
	}
	for _, term := range []string{
		"type=pds-record-change-2", "gpcode=Y12345", "registeredgpodscode=Y23456", "nhsnumber=9995000008",
		"changed_name=true", "changed_address=true", "changed_birthdate=true", "changed_gender=false", "changed_gp=true",
		"filtering.changed_telecom=true", "changed_security=true", "gpcode=Y12345 AND changed_address=false",
	} {
		add(events.Subscription{ID: term, Service: events.Hooks, Criteria: "eventType=pds-record-change-2 AND " + term})
	}
	for _, criteria := range []string{
		"pds-record-change-2", "pds-change-of-gp-2 AND gpcode=Y12345", "pds-death-notification-2", "nhs-number-change-2",
		"patientflags-change-1", "patientflags-change-1 AND gpcode=Y12345", "data-quality-change-1",
	} {
		add(events.Subscription{
			ID: criteria, Service: events.Hooks, Criteria: "eventType=" + criteria, Payload: "application/fhir+json",
		})
	}
	for mailbox, rule := range map[string]string{
		"PRACTICE": "GP_GP_GP&Organization.identifier=Y12345",
		"CHILDREN": "GP_GP_GP&Organization.identifier=Y23456&Patient.age=lt18",
		"WALES":    "COUNTRYCODE&Organization.identifier=W92000004&GPRegistration=RegisteredOnly",
	} {
		for _, event := range []string{"change-of-address", "change-of-gp", "death-notification", "record-change"} {
			add(events.Subscription{
				ID: mailbox + event, Service: events.Messages, Endpoint: mailbox,
				Criteria: "/Bundle?type=message&serviceType=GP&subscriptionRuleType=" + rule + "&MessageHeader.event=pds-" + event + "-1",
			})
		}
	}
	return registry
}

// changeSource generates changes to Patients.
type changeSource struct {
	*rand.Rand
	now time.Time
}

func (s changeSource) pick(choices ...string) string { return choices[s.IntN(len(choices))] }

// rarely usually returns "".
func (s changeSource) rarely(choices ...string) string {
	return s.pick("", "", "", "", "", s.pick(choices...))
}

func (s changeSource) change(number string) (kind string, _ txn.Func) {
	kind = s.pick("load", "load", "patch", "patch", "patch", "patch", "correction", "restriction")
	return kind, func(tx *txn.Tx) error {
		switch kind {
		case "load":
			seed, err := demographics.ParseSeedAt(s.line(number), s.now)
			if err != nil {
				return err
			}
			return seed.Put(tx)
		case "correction":
			details := fhir.Object("gender", s.pick("male", "female"), "birthDate", s.pick("1980-06-02", "2015-01-01"))
			return demographics.BackOffice{}.Correct(tx, details, s.IntN(2) == 0, s.now)
		case "restriction":
			return demographics.BackOffice{}.SetSecurity(tx, people.Security(s.pick("U", "U", "U", "R")[0]), s.now)
		}
		_, err := demographics.PatchRequest{
			Caller:  access.Caller{Mode: access.HealthcareWorker, Privileged: true},
			IfMatch: fhir.ETag(tx.Version(people.Key(fhir.Number(number)))), ContentType: "application/json-patch+json",
			Body: []byte(`{"patches":[` + s.operations() + `]}`), Now: s.now,
			NewID: func() string { return fmt.Sprintf("%08X", s.Uint32()) },
		}.Rule(tx)
		return err
	}
}

func (s changeSource) extension() string {
	const url = `{"url":"https://fhir.hl7.org.uk/StructureDefinition/Extension-UKCore-`
	return s.pick(
		url+s.pick("NominatedPharmacy", "MedicalApplianceSupplier")+`","valueReference":{"identifier":{`+
			`"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"`+s.pick("FQ003", "FY123")+`"}}}`,
		url+`DeathNotificationStatus","extension":[{"url":"deathNotificationStatus",`+
			`"valueCodeableConcept":{"coding":[{"code":"`+s.pick("1", "2", "U")+`"}]}}]}`,
		`{"url":"http://hl7.org/fhir/StructureDefinition/patient-birthPlace","valueAddress":{"city":"deceasedDateTime"}}`)
}

func (s changeSource) line(number string) []byte {
	const ends = `,"period":{"start":"2020-01-01","end":"2026-06-01"}`
	return []byte(`{"resource":{"resourceType":"Patient","id":"` + number + `","meta":{"security":[{"code":"U"}]},` +
		`"name":[{"id":"N","use":"usual","family":"` + s.pick("Quill", "O’Neil", "Unknown") + `","given":["Maud"]}],` +
		`"gender":"female","birthDate":"` + s.pick("1980-06-02", "2008-06-02", "1901-01-01") + `",` +
		s.rarely(`"deceasedDateTime":"2024-01-01T10:00:00+00:00",`, `"deceasedBoolean":true,`, `"multipleBirthInteger":2,`) +
		s.pick("", `"extension":[`+s.extension()+`],`) +
		`"telecom":[{"id":"T","system":"phone","use":"mobile","value":"07700900123"` + s.rarely(ends) + `}],` +
		`"address":[{"id":"A","use":"home","line":["1 A ST"],"postalCode":"` + s.pick("LS1 6AE", "CF10 1AA") + `"}],` +
		`"generalPractitioner":[{"id":"G","type":"Organization","identifier":{` +
		`"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"` + s.pick("Y12345", "Y23456") + `"` + s.rarely(ends) +
		`}}]},"pds":{"announce":` + s.pick("true", "true", "false") +
		s.rarely(`,"invalidated":true`, `,"supersededBy":"9990000026"`) + `}}`)
}

func (s changeSource) operations() string {
	set := func(path, value string) string {
		return fmt.Sprintf(`{"op":"replace","path":%q,"value":%q}`, path, value)
	}
	extend := `{"op":"add","path":"/extension/-","value":` + s.extension() + `}`
	return s.pick(
		set("/gender", s.pick("male", "unknown")),
		set("/birthDate", s.pick("1981-01-01", "2012-03-04")),
		set("/name/0/id", "N")+","+set("/name/0/family", s.pick("Smith", "Jones")),
		set("/address/0/id", "A")+","+set("/address/0/postalCode", s.pick("M1 1AA", "CF10 1AA")),
		set("/telecom/0/id", "T")+","+set("/telecom/0/value", s.pick("1", "07700900456")),
		extend,
		`{"op":"replace","path":"/extension/0","value":`+s.extension()+`}`,
		extend+`,{"op":"add","path":"/deceasedDateTime","value":"2025-01-01T10:00:00+00:00"}`)
}
