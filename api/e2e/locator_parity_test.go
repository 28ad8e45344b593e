package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
)

// locatorOperation is one thing that a client can ask of one of the locator's methods.
type locatorOperation struct {
	method protoreflect.MethodDescriptor
	// fields leads from the method's request to the operation's message.
	fields []protoreflect.FieldDescriptor
	// name is the kind of a read, PutPerson with a resource type, or else the name of the message or method.
	name string
}

func (o locatorOperation) String() string { return fmt.Sprint(o.method.Name(), "/", o.name) }

// allKinds is the name of a read that names no kinds.
const allKinds = "KIND_UNSPECIFIED"

// locatorOperations lists the operations in a description of the locator.
func locatorOperations(file protoreflect.FileDescriptor) (all []locatorOperation) {
	methods := file.Services().ByName("Locator").Methods()
	for i := range methods.Len() {
		method := methods.Get(i)
		found := operationsIn(method.Input(), locatorOperation{method: method})
		if found == nil {
			found = []locatorOperation{{method: method, name: string(method.Name())}}
		}
		all = append(all, found...)
	}
	return all
}

// operationsIn lists the operations in the fields of a message, which outer leads to.
func operationsIn(message protoreflect.MessageDescriptor, outer locatorOperation) (all []locatorOperation) {
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		inner := field.Message()
		if inner == nil || inner.Name() == "Freshness" {
			continue
		}
		o := locatorOperation{method: outer.method, fields: append(slices.Clone(outer.fields), field)}
		if inner.Oneofs().Len() > 0 {
			all = append(all, operationsIn(inner, o)...)
			continue
		}
		for _, o.name = range variantsOf(inner) {
			all = append(all, o)
		}
	}
	return all
}

// variantsOf returns the names of the operations that one message can express.
func variantsOf(message protoreflect.MessageDescriptor) (names []string) {
	switch message.Name() {
	case "Selection":
		kinds := message.Fields().ByName("kinds").Enum().Values()
		for i := range kinds.Len() {
			names = append(names, string(kinds.Get(i).Name()))
		}
	case "PutPerson":
		for _, declared := range catalogue() {
			for _, kind := range declared.Kinds {
				if kind.Load != nil {
					names = append(names, "PutPerson "+kind.Type)
				}
			}
		}
	default:
		names = append(names, string(message.Name()))
	}
	return names
}

// counterpart is an operation of the locator, written both as its message and as an HTTP request.
type counterpart struct {
	message            proto.Message
	method, path, body string
	headers            []string
	// If set, loader names the caller who sends the HTTP request, because a load has a scope of its own.
	loader string
	// If set, exempt is a limit that only the HTTP request counts against.
	exempt string
}

// counterpartOf returns the counterpart of an operation on a patient, or false if it has none.
func counterpartOf(t *testing.T, name string, p parityPatient) (counterpart, bool) {
	read := func(path string) (counterpart, bool) {
		kind := vertebrav1.Kind(vertebrav1.Kind_value[name])
		selection := &vertebrav1.Selection{NhsNumber: p.number, Kinds: []vertebrav1.Kind{kind}}
		return counterpart{message: selection, method: "GET", path: path}, true
	}
	load := func(loader, method, path, body, exempt string) (counterpart, bool) {
		put := &vertebrav1.PutPerson{Json: []byte(body)}
		return counterpart{message: put, method: method, path: path, body: body, loader: loader, exempt: exempt}, true
	}
	identifier := "https://fhir.nhs.uk/Id/nhs-number%7C" + p.number
	switch name {
	case allKinds: // compared with all the kinds together
		return counterpart{message: &vertebrav1.Selection{NhsNumber: p.number}}, true
	case "KIND_PATIENT":
		return read(pds + "/Patient/" + p.number)
	case "KIND_RELATED_PERSONS":
		return read(pds + "/Patient/" + p.number + "/RelatedPerson")
	case "KIND_COVERAGE":
		return read(pds + "/Coverage?subscriber:identifier=" + p.number)
	case "KIND_POINTERS":
		return read(consumer + "?subject:identifier=" + identifier)
	case "KIND_SUMMARY":
		return read(scr + "/Bundle?composition.identifier=" + p.summary +
			"&composition.subject:Patient.identifier=" + identifier)
	case "KIND_IMMUNISATIONS":
		return read(imms + "?-immunization.target=FLU&_include=Immunization:patient&patient.identifier=" + identifier)
	case "PutPerson Patient": // a load allocates no NHS number
		return load("worker", "POST", pds+"/Patient", plainPatient(p.number), "/demographics/CreatePatient")
	case "PreviewPerson":
		c, _ := counterpartOf(t, "PutPerson Patient", p)
		c.message = &vertebrav1.PreviewPerson{Put: c.message.(*vertebrav1.PutPerson)}
		return c, true
	case "PutPerson Bundle":
		return load("application", "POST", scr+"/Bundle", summaryOf(p.number, uuid.NewString()), "")
	case "PutPerson DocumentReference":
		return load("agent of the writer", "PUT", producer, pointerTo("Y05868-"+uuid.NewString(), p.number), "")
	case "PutPerson Immunization":
		return load("application", "POST", imms, dose(t, p.number, uuid.NewString(), "contained.0.birthDate", `"1980-01-01"`), "")
	case "PatchPerson": // the HTTP request is a retry, and so gets the same version
		m := patch(p.number, p.version, uuid.NewString(), []string{"male", "female"}[p.version%2]).GetPatchPerson()
		return counterpart{
			message: m, method: "PATCH", path: pds + "/Patient/" + p.number, body: string(m.Json),
			headers: []string{
				"X-Request-ID", m.RequestId, "If-Match", fmt.Sprintf(`W/"%d"`, p.version),
				"Content-Type", "application/json-patch+json",
			},
		}, true
	case "Leaders":
		return counterpart{method: "GET", path: "/locator/v1/nodes"}, true
	}
	return counterpart{}, false
}

// withoutCounterpart returns the operations that counterpartOf does not know.
func withoutCounterpart(t *testing.T, operations []locatorOperation) (names []string) {
	for _, o := range operations {
		if _, known := counterpartOf(t, o.name, parityPatient{number: self}); !known {
			names = append(names, o.String())
		}
	}
	return names
}

// For each operation in the locator's descriptor and each kind of caller, the decision, the records, the limits that
// are charged and the patient in the audit entry are those of the HTTP counterpart.
func TestLocatorMatchesHTTP(t *testing.T) {
	t.Parallel()
	operations := locatorOperations(vertebrav1.File_vertebra_v1_locator_proto)
	if missing := withoutCounterpart(t, operations); missing != nil {
		t.Fatalf("no HTTP counterpart is known for %q", missing)
	}
	r := newParityRig(t)
	for _, o := range operations {
		var served, rejected bool
		for _, p := range r.patientsFor(o) {
			for _, name := range slices.Sorted(maps.Keys(r.callers)) {
				got, want := r.overBoth(o, name, p)
				if difference := got.differenceFrom(want, r.callers[name]); difference != "" {
					t.Errorf("%s of the %s patient as %s: %s", o, p.name, name, difference)
				}
				served, rejected = served || got.served, rejected || !got.served
			}
		}
		if !served || !rejected {
			t.Errorf("%s: some caller is served: %t, and some caller is rejected: %t", o, served, rejected)
		}
	}
}

// overBoth runs an operation over the locator, and returns that outcome with the one that follows from HTTP.
func (r *parityRig) overBoth(o locatorOperation, caller string, p parityPatient) (got, want parityOutcome) {
	p.version = r.versionOf(p)
	c, _ := counterpartOf(r.T, o.name, p)
	got = r.overLocator(o, c.message, caller, p)
	mayLoad := slices.Contains(r.callers[caller].Scopes, access.LoadScope)
	switch {
	case c.loader != "" && !mayLoad:
		return got, parityOutcome{patients: []string{p.survivor}}
	case c.loader != "":
		c, _ = counterpartOf(r.T, o.name, p) // a second resource, because the first is now stored
		want = r.overHTTP(c, c.loader, p)
		delete(want.charges, c.exempt)
		want.served, want.records = true, nil
		return got, want
	case o.name == allKinds:
		return got, r.allKindsOverHTTP(caller, p)
	}
	want = r.overHTTP(c, caller, p)
	if mayLoad && o.name == "KIND_PATIENT" && !want.served { // the check of a merge returns no record
		want.served, want.charges = true, map[string]int64{"/": 1, "app/": 1}
	}
	return got, want
}

// allKindsOverHTTP combines the outcomes of the reads that HTTP serves. Together they count once against each limit.
func (r *parityRig) allKindsOverHTTP(caller string, p parityPatient) parityOutcome {
	all := parityOutcome{charges: map[string]int64{}, patients: []string{p.survivor}}
	for _, kind := range slices.Sorted(maps.Keys(vertebrav1.Kind_name))[1:] {
		c, _ := counterpartOf(r.T, vertebrav1.Kind_name[kind], p)
		if one := r.overHTTP(c, caller, p); one.served {
			all.served, all.records = true, append(all.records, one.records...)
			maps.Copy(all.charges, one.charges)
		}
	}
	return all
}

// parityOutcome is what a caller, an operator and an auditor observe of one operation.
type parityOutcome struct {
	served bool
	// records holds the resources in the response.
	records []string
	// charges holds the requests that were counted, by application/service or /service/operation.
	charges map[string]int64
	// patients holds the surviving NHS numbers of the patients in the audit entries.
	patients []string
	// detail describes a rejection.
	detail string
}

// differenceFrom describes how the locator's outcome differs from that of HTTP, or returns "".
func (got parityOutcome) differenceFrom(want parityOutcome, caller parityCaller) string {
	charged := maps.Equal(got.charges, want.charges)
	if !got.served { // a service may count a request before it rejects it, where the locator rejects it first
		charged = charged || len(got.charges) == 0
	}
	switch {
	case got.served != want.served:
		return fmt.Sprintf("served: %t, over HTTP: %t: %.300s", got.served, want.served, cmp.Or(got.detail, want.detail))
	case !slices.Equal(got.records, want.records):
		return fmt.Sprintf("the records are\n%s\nand over HTTP\n%s", got.records, want.records)
	case !charged:
		return fmt.Sprintf("the limits charged are %v, and over HTTP %v", got.charges, want.charges)
	case !caller.unknown && !slices.Equal(got.patients, want.patients):
		return fmt.Sprintf("the audited patients are %v, and over HTTP %v", got.patients, want.patients)
	}
	return ""
}

// resourcesIn returns the entries of a searchset, or else the body if it is a resource. The two paths differ in whether
// they repeat a merged number, so it is replaced with the surviving one.
func resourcesIn(body []byte, p parityPatient) (resources []string) {
	root := gjson.Parse(strings.ReplaceAll(string(body), p.number, p.survivor))
	if !root.Get("resourceType").Exists() {
		return nil
	}
	if root.Get("type").Str != "searchset" {
		return []string{root.Raw}
	}
	for _, resource := range root.Get("entry.#.resource").Array() {
		resources = append(resources, resource.Raw)
	}
	return resources
}

// extendedLocator returns the locator's descriptor with a further kind, write and method.
func extendedLocator(t *testing.T) protoreflect.FileDescriptor {
	file := protodesc.ToFileDescriptorProto(vertebrav1.File_vertebra_v1_locator_proto)
	kinds, locator := file.EnumType[0], file.Service[0]
	kinds.Value = append(kinds.Value,
		&descriptorpb.EnumValueDescriptorProto{Name: new("KIND_NEW"), Number: new(int32(99))})
	file.MessageType = append(file.MessageType, &descriptorpb.DescriptorProto{Name: new("ErasePerson")})
	erase := new(".vertebra.v1.ErasePerson")
	locator.Method = append(locator.Method,
		&descriptorpb.MethodDescriptorProto{Name: new("Erase"), InputType: erase, OutputType: erase})
	for _, message := range file.MessageType {
		if message.GetName() == "Operation" {
			message.Field = append(message.Field, &descriptorpb.FieldDescriptorProto{
				Name: new("erase"), Number: new(int32(99)), TypeName: erase, OneofIndex: new(int32(0)),
				Type: descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(),
			})
		}
	}
	extended, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
	if err != nil {
		t.Fatal(err)
	}
	return extended
}

func TestNewLocatorOperationsNeedCounterparts(t *testing.T) {
	t.Parallel()
	got := withoutCounterpart(t, locatorOperations(extendedLocator(t)))
	want := []string{"Get/KIND_NEW", "GetMany/KIND_NEW", "Stream/KIND_NEW", "Stream/ErasePerson", "Erase/Erase"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRelativesOfRestrictedPatientsAreWithheld(t *testing.T) {
	t.Parallel()
	r := newParityRig(t)
	for _, p := range r.patients {
		c, _ := counterpartOf(t, "KIND_RELATED_PERSONS", p)
		got := r.overHTTP(c, "privileged application", p)
		if !got.served || (len(got.records) > 0) != (p.name == "unrestricted") {
			t.Errorf("the %s patient: %+v", p.name, got)
		}
	}
}
