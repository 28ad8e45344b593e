package e2e

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"vertebra/api"
	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/apitest"
	"vertebra/api/server/quota"
	"vertebra/api/server/tokens"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// parityRig is a strict edge that has patients with every kind of record, and that counts requests against every limit.
type parityRig struct {
	*testing.T
	*rig
	http     http.Handler
	conn     *grpc.ClientConn
	ledger   *quota.Ledger
	accesses *fakeAuditLog
	callers  map[string]parityCaller
	patients []parityPatient
}

// parityPatient is a patient under one of their NHS numbers.
type parityPatient struct {
	name, number, survivor string
	// summary is the ID of the summary, and version the version of the Patient.
	summary string
	version uint64
}

// parityCaller is a caller with the headers that it sends. A patient without a number is the one under test.
type parityCaller struct {
	access.Caller
	headers []string
	// unknown is set if the caller's token was never issued.
	unknown bool
}

// writerCode is the organisation that wrote the patients' summaries.
const writerCode = "Y05868"

// parityCallers returns every kind of caller by name.
func parityCallers() map[string]parityCaller {
	apis := []string{"personal-demographics-service", "summary-care-record", "record-locator", "immunisation-fhir-api"}
	with := func(mode access.Mode, apis ...string) parityCaller {
		c := callerOf(mode, "imms:*.CRUDS")
		for _, name := range apis {
			c.Scopes = append(c.Scopes, apiScopes[mode]+name)
		}
		c.Patient = ""
		return parityCaller{Caller: c}
	}
	all := map[string]parityCaller{
		"worker": with(access.HealthcareWorker, apis...), "application": with(access.Application, apis...),
		"privileged application": with(access.PrivilegedApplication, apis...), "patient": with(access.Patient, apis...),
		"worker without scopes": with(access.HealthcareWorker), "patient without scopes": with(access.Patient),
		"unknown token": {unknown: true},
	}
	for _, name := range apis {
		all["application of "+name] = with(access.Application, name)
	}
	vary := func(name, of string, change func(*parityCaller)) {
		c := all[of]
		change(&c)
		all[name] = c
	}
	vary("loader", "application", func(c *parityCaller) { c.Scopes = []string{access.LoadScope} })
	vary("vaccinator who may not search", "application", func(c *parityCaller) {
		c.Scopes = []string{"imms:*.C", access.ApplicationScope("immunisation-fhir-api")}
	})
	vary("agent of the writer", "application", func(c *parityCaller) {
		c.headers = []string{"NHSD-End-User-Organisation-ODS", writerCode}
	})
	vary("worker without activities", "worker", func(c *parityCaller) {
		c.UserRoles = []access.UserRole{{ID: "11", Code: "S8000:G8000:R8000", Organisation: c.Organisation}}
	})
	vary("worker without a role", "worker", func(c *parityCaller) { c.RoleIDs, c.Roles, c.Roleless = nil, nil, true })
	vary("worker in another's role", "worker", func(c *parityCaller) { c.headers = []string{"NHSD-Session-URID", "22"} })
	vary("another patient", "patient", func(c *parityCaller) { c.Patient = "9000000009" })
	vary("unverified patient", "patient", func(c *parityCaller) { c.IdentityProofing = "P5.Cp.Cd" })
	vary("proxy without a role", "patient", func(c *parityCaller) { c.Proxy = "9000000009" })
	vary("writer", "application", func(c *parityCaller) { c.Application, c.Organisation = "writer", writerCode })
	return all
}

func newParityRig(t *testing.T) *parityRig {
	c := &apitest.Cluster{Time: testDate()}
	r := &parityRig{
		T: t, rig: &rig{cluster: c}, ledger: quota.NewLedger(c.Now), accesses: &fakeAuditLog{}, callers: parityCallers(),
	}
	r.edge = newEdge(t, api.Config{
		Cluster: c, Access: access.Strict{Tokens: tokens.Store{Cluster: c}}, Quotas: r.ledger,
		Audit: r.accesses, Audiences: func(string) bool { return true },
	})
	r.http, r.conn = r.handler(t), r.dial(t)
	r.grant(t, "app", "A83008", crisisPlan)
	r.grant(t, "app", writerCode, crisisPlan)
	r.limit("all", "", "1000000/1d")
	r.limit("each", "", "1000000/1d")
	for _, declared := range catalogue() {
		if len(declared.Kinds) > 0 {
			r.limit("service", declared.Service, "1000000/1d")
			for _, rule := range declared.Policy {
				r.limit("operation", declared.Service+"/"+rule.Operation, "1000000/1d")
			}
		}
	}
	r.patients = []parityPatient{
		r.addPatient("unrestricted", "9990000034", "U"), r.addPatient("restricted", "9990000042", "R"),
		r.addPatient("very restricted", "9990000050", "V"),
	}
	merged := r.patients[1]
	merged.name, merged.number = "merged", formerNumber
	former := strings.TrimSuffix(patientWithLocation(formerNumber, "R", "Quincey"), "}")
	r.put(t, former+`,"pds":{"supersededBy":"`+merged.survivor+`"}}`, plainPatient(someone))
	r.patients = append(r.patients, merged)
	return r
}

func plainPatient(number string) string { return string(put(number, "Smith").GetPutPerson().GetJson()) }

// limit sets a quota. The edge reads the limits at its first request, and then at most once a second.
func (r *parityRig) limit(of, name, rate string) {
	change := fmt.Sprintf(`{"of":%q,"name":%q,"to":{"quota":%q}}`, of, name, rate)
	if status, body := r.operate(r.T, "POST", "limits", change); status != http.StatusOK {
		r.Fatal(change, status, body)
	}
}

// addPatient stores a patient with records that repeat the details which a restriction hides.
func (r *parityRig) addPatient(name, number, security string) parityPatient {
	fixtures := &disclosureRig{T: r.T, number: number}
	summary := fixtures.summary()
	p := parityPatient{name: name, number: number, survivor: number, summary: gjson.Get(summary, "identifier.value").Str}
	r.put(r.T, patientWithLocation(number, "U", "Quincey"))
	for caller, write := range map[string]counterpart{
		"writer":      {method: "POST", path: scr + "/Bundle", body: summary},
		"worker":      {method: "PUT", path: producer, body: fixtures.pointer("A83008-" + number)},
		"application": {method: "POST", path: imms, body: fixtures.immunization(number)},
	} {
		if outcome := r.overHTTP(write, caller, p); !outcome.served {
			r.Fatal(write.path, outcome.detail)
		}
	}
	subject := record.Subject(number)
	relate := func(tx *txn.Tx) error {
		key := record.Key{Subject: subject, Table: record.RelatedPersons, Rest: "r"}
		tx.Put(record.Write{Key: key, Body: []byte(relative)})
		return nil
	}
	if _, err := r.cluster.Update(r.Context(), subject, record.RequestID{}, txn.Rule(subject, relate)); err != nil {
		r.Fatal(err)
	}
	r.put(r.T, patientWithLocation(number, security, "Quincey"))
	return p
}

// patientsFor returns the patients on whom to try an operation. Loads have their own, whose records nothing compares.
func (r *parityRig) patientsFor(o locatorOperation) []parityPatient {
	if strings.HasPrefix(o.name, "PutPerson") || o.name == "PreviewPerson" {
		return []parityPatient{{name: "loaded", number: someone, survivor: someone}}
	}
	return r.patients
}

func (r *parityRig) versionOf(p parityPatient) uint64 {
	view, err := r.cluster.View(r.Context(), record.Subject(p.survivor), base.Freshness{})
	if err != nil {
		r.Fatal(err)
	}
	defer view.Close()
	stored, _, err := view.Get(people.Key(fhir.Number(p.survivor)))
	if err != nil {
		r.Fatal(err)
	}
	return stored.Version
}

// headersOf issues a token for a caller, and returns the headers of its requests about a patient.
func (r *parityRig) headersOf(name string, p parityPatient, more ...string) http.Header {
	c := r.callers[name]
	if c.Mode == access.Patient {
		c.Patient = cmp.Or(c.Patient, p.survivor)
	}
	token := strings.ReplaceAll(name, " ", "-") + p.survivor
	if !c.unknown {
		if err := (tokens.Store{Cluster: r.cluster}).PutToken(r.Context(), access.TokenID(token), c.Caller); err != nil {
			r.Fatal(err)
		}
	}
	usual := []string{
		"Authorization", "Bearer " + token, "X-Request-ID", uuid.NewString(), "NHSD-Session-URID", "11",
		"NHSD-End-User-Organisation-ODS", "A83008",
	}
	header := http.Header{}
	for pair := range slices.Chunk(slices.Concat(usual, c.headers, more), 2) {
		header.Set(pair[0], pair[1])
	}
	return header
}

// contextOf is like headersOf, for a gRPC call.
func (r *parityRig) contextOf(caller string, p parityPatient) context.Context {
	sent := metadata.MD{}
	for name, values := range r.headersOf(caller, p) {
		sent.Set(name, values...)
	}
	return metadata.NewOutgoingContext(r.Context(), sent)
}

// observe completes the outcome of an operation with the limits that it is charged and the patients that it audits.
func (r *parityRig) observe(p parityPatient, run func() parityOutcome) parityOutcome {
	used := func() map[string]int64 {
		counts := map[string]int64{}
		for _, counter := range gjson.ParseBytes(r.ledger.Report()).Array() {
			counts[counter.Get("a").Str+"/"+counter.Get("p").Str] = counter.Get("u").Int()
		}
		return counts
	}
	r.accesses.take()
	before := used()
	outcome := run()
	outcome.charges = used()
	for name := range outcome.charges {
		outcome.charges[name] -= before[name]
	}
	maps.DeleteFunc(outcome.charges, func(_ string, count int64) bool { return count == 0 })
	r.accesses.mu.Lock()
	defer r.accesses.mu.Unlock()
	for _, entry := range r.accesses.entries {
		if entry.Status >= http.StatusInternalServerError {
			r.Errorf("%s/%s: %d %s", entry.Service, entry.Operation, entry.Status, entry.Code)
		}
		for _, subject := range entry.Subjects {
			outcome.patients = append(outcome.patients, strings.Replace(string(subject), formerNumber, p.survivor, 1))
		}
	}
	outcome.patients = slices.Compact(slices.Sorted(slices.Values(outcome.patients)))
	return outcome
}

func (r *parityRig) overHTTP(c counterpart, caller string, p parityPatient) parityOutcome {
	request := httptest.NewRequestWithContext(r.Context(), c.method, c.path, strings.NewReader(c.body))
	request.Header = r.headersOf(caller, p, append([]string{"Content-Type", "application/fhir+json"}, c.headers...)...)
	return r.observe(p, func() parityOutcome {
		response := httptest.NewRecorder()
		r.http.ServeHTTP(response, request)
		if response.Code >= http.StatusMultipleChoices {
			return parityOutcome{detail: fmt.Sprint(response.Code, " ", response.Body)}
		}
		return parityOutcome{served: true, records: resourcesIn(response.Body.Bytes(), p)}
	})
}

// overLocator sends an operation's message as the only operation of a request.
func (r *parityRig) overLocator(
	o locatorOperation, message proto.Message, caller string, p parityPatient,
) parityOutcome {
	request, response := made(r.T, o.method.Input()), made(r.T, o.method.Output())
	at := request.ProtoReflect()
	for _, field := range o.fields {
		at = newElement(at, field)
	}
	if message != nil {
		proto.Merge(at.Interface(), message)
	}
	ctx, cancel := context.WithCancel(r.contextOf(caller, p))
	defer cancel()
	return r.observe(p, func() parityOutcome {
		both := &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
		stream, err := r.conn.NewStream(ctx, both, "/vertebra.v1.Locator/"+string(o.method.Name()))
		if err != nil {
			r.Fatal(err)
		}
		_, _ = stream.SendMsg(request), stream.CloseSend() // RecvMsg reports their errors
		if err := stream.RecvMsg(response); err != nil {
			return parityOutcome{detail: err.Error()}
		}
		var result any = response
		if batch, ok := response.(interface{ GetResults() []*vertebrav1.Result }); ok {
			result = batch.GetResults()[0]
			if batch.GetResults()[0].GetError() != nil {
				return parityOutcome{detail: fmt.Sprint(result)}
			}
		}
		outcome := parityOutcome{served: true}
		if holder, ok := result.(interface{ GetHeld() *vertebrav1.Held }); ok {
			for _, held := range holder.GetHeld().GetRecords() {
				outcome.records = append(outcome.records, resourcesIn(held.GetJson(), p)...)
			}
		}
		return outcome
	})
}

// newElement returns the message in a field, or a new element if the field is a list.
func newElement(m protoreflect.Message, field protoreflect.FieldDescriptor) protoreflect.Message {
	if field.IsList() {
		return m.Mutable(field).List().AppendMutable().Message()
	}
	return m.Mutable(field).Message()
}
