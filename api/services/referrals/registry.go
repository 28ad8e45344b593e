package referrals

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/txn"
	"vertebra/api/services/referrals/dos"
	"vertebra/storage/record"
)

// The registry holds services and their endpoints.
const (
	registrySubject = dos.RegisterSubject

	// Every node has a copy of the registry, so the size of an entry and the number per organisation are limited.
	maxEntryBytes             = 16 << 10
	maxIdentifiers            = 10
	maxEntriesPerOrganisation = 2000
)

// registryKind describes one of the registry's two resource types.
type registryKind struct {
	kind string
	// owner is the field that names the organisation.
	owner string
	table record.Table
}

var (
	services  = registryKind{"HealthcareService", "providedBy", record.HealthcareServices}
	endpoints = registryKind{"Endpoint", "managingOrganization", record.Endpoints}
)

func (s registryKind) key(rest string) record.Key {
	return record.Key{Subject: registrySubject, Table: s.table, Rest: rest}
}

func (s registryKind) byID(id string) record.Key { return s.key(dos.ResourcePrefix + id) }

// byIdentifier returns the key of the index record that maps an identifier to an entry's ID.
func (s registryKind) byIdentifier(system, value string) record.Key {
	sum := sha256.Sum256([]byte(normaliseSystem(system) + "|" + value))
	return s.key("identifier/" + hex.EncodeToString(sum[:]))
}

// ownerOf returns the ODS code of an entry's organisation.
func (s registryKind) ownerOf(resource *fhir.Value) string {
	for _, owner := range asList(resource.Get(s.owner)) {
		return strings.ToUpper(identifierIn(owner.Get("identifier"), odsSystem))
	}
	return ""
}

// indexKeys returns the keys of an entry's index records.
func (s registryKind) indexKeys(resource *fhir.Value) (keys []record.Key) {
	if resource == nil {
		return nil
	}
	for _, id := range asList(resource.Get("identifier")) {
		if key := s.byIdentifier(id.Get("system").Str(), id.Get("value").Str()); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return append(keys, s.key("organisation/"+s.ownerOf(resource)+"/"+resource.Get("id").Str()))
}

// get returns the entry with an ID, or nil.
func (s registryKind) get(r record.Reader, id string) (resource *fhir.Value, version uint64, err error) {
	if !idPattern.MatchString(id) {
		return nil, 0, nil
	}
	rec, found, err := r.Get(s.byID(id))
	if err != nil || !found {
		return nil, 0, err
	}
	if resource, err = fhir.ParseJSON(rec.Body); err != nil {
		return nil, 0, txn.ErrCorrupt
	}
	return resource, rec.Version, nil
}

// find returns the entry with an identifier, or nil.
func (s registryKind) find(r record.Reader, system, value string) (*fhir.Value, error) {
	lead, _, err := r.Get(s.byIdentifier(system, value))
	if err != nil {
		return nil, err
	}
	resource, _, err := s.get(r, string(lead.Body))
	return resource, err
}

// idsOwnedBy returns the IDs of an organisation's entries, up to a limit.
func (s registryKind) idsOwnedBy(r record.Reader, organisation string, most int) (ids []string, err error) {
	start := "organisation/" + organisation + "/"
	for lead, err := range r.ScanFrom(registrySubject, s.table, start) {
		if err != nil || !strings.HasPrefix(lead.Key.Rest, start) || len(ids) == most {
			return ids, err
		}
		ids = append(ids, string(lead.Body))
	}
	return ids, nil
}

// replace stores an entry, or deletes it if next is nil, and updates its index records. It returns the entry's write.
func (s registryKind) replace(tx *txn.Tx, id string, next *fhir.Value, now time.Time) (record.Write, error) {
	old, version, err := s.get(tx, id)
	if err != nil {
		return record.Write{}, err
	}
	write := record.Write{Key: s.byID(id)}
	if next != nil {
		version = tx.NextVersion(write.Key, version)
		next = stamp(next, id, fhir.Object("versionId", strconv.FormatUint(version, 10), "lastUpdated", timestamp(now)))
		validate.DropActiveNarratives(next)
		write.Version, write.Body = version, next.JSON()
	} else if s == services {
		dos.DeleteCapacity(tx, id)
	}
	tx.BlindWrite(write)
	before, after := s.indexKeys(old), s.indexKeys(next)
	for _, key := range slices.Concat(before, after) {
		stood, stands := slices.Contains(before, key), slices.Contains(after, key)
		switch {
		case stood && stands:
		case stood:
			tx.Delete(key)
		case tx.Version(key) != 0:
			return write, conflict("Another " + s.kind + " has that identifier")
		default:
			tx.Put(record.Write{Key: key, Body: []byte(id)})
		}
	}
	return write, nil
}

// parse validates an entry that an organisation has sent.
func (s registryKind) parse(body []byte, organisation string) (*fhir.Value, error) {
	if len(body) > maxEntryBytes {
		return nil, tooLong(fmt.Sprintf("A %s has at most %d bytes", s.kind, maxEntryBytes))
	}
	resource, err := parseResource(body, s.kind)
	if err != nil {
		return nil, err
	}
	identifiers := asList(resource.Get("identifier"))
	partial := func(id *fhir.Value) bool { return id.Get("system").Str() == "" || id.Get("value").Str() == "" }
	switch owner := s.ownerOf(resource); {
	case owner == "":
		return nil, badContent("required", s.owner+".identifier must be an ODS code of the system "+odsSystem)
	case owner != organisation:
		return nil, forbidden("Only the organisation of " + s.owner + " may register or change a " + s.kind)
	case len(identifiers) > maxIdentifiers || slices.ContainsFunc(identifiers, partial):
		return nil, badContent("value", fmt.Sprintf("There may be %d identifiers, each with a system and a value", maxIdentifiers))
	}
	if s == endpoints {
		connection := resource.Get("connectionType")
		switch status := resource.Get("status").Str(); {
		case status == "" || connection == nil || resource.Get("payloadType") == nil || resource.Get("address") == nil:
			return nil, badContent("required", "An Endpoint has status, connectionType, payloadType and address")
		case !slices.Contains([]string{"active", "suspended", "error", "off", "entered-in-error", "test"}, status):
			return nil, badContent("value", "status is not that of an Endpoint")
		case connection.Get("code").Str() != "hl7-fhir-msg" && !slices.Contains(codesIn(connection, ""), "hl7-fhir-msg"):
			return nil, badContent("value", "connectionType must be hl7-fhir-msg")
		case !slices.Contains(codesIn(resource.Get("payloadType"), ""), "bars"):
			return nil, badContent("value", "payloadType must be bars")
		case !idPattern.MatchString(mailboxOf(resource)):
			return nil, badContent("value", "address must be mesh://MAILBOX, a mailbox of the organisation")
		}
		return resource, nil
	}
	switch number, active := identifierIn(resource.Get("identifier"), serviceSystem), resource.Get("active"); {
	case number == "":
		return nil, badContent("required", "A HealthcareService has an identifier of the system "+serviceSystem)
	case !idPattern.MatchString(number):
		return nil, badContent("value", "The number of a service has at most 64 letters, digits, dots and hyphens")
	case active != nil && active.Kind != fhir.KindBool:
		return nil, badContent("value", "active must be true or false")
	case slices.ContainsFunc(codesIn(resource.Get("category"), ""), func(code string) bool { return !slices.Contains(useCases, strings.ToLower(code)) }):
		return nil, badContent("value", "category must hold use cases: "+strings.Join(useCases, ", "))
	}
	return resource, nil
}

// mailboxOf returns the mailbox of an endpoint, or "" for any other address.
func mailboxOf(endpoint *fhir.Value) string {
	if mailbox, ok := strings.CutPrefix(endpoint.Get("address").Str(), "mesh://"); ok {
		return strings.ToUpper(mailbox)
	}
	return ""
}

// endpointOf returns the endpoint of a service, or nil if it is absent or belongs to another organisation.
func endpointOf(r record.Reader, service *fhir.Value) (*fhir.Value, error) {
	endpoint, _, err := endpoints.get(r, lastPart(service.Get("endpoint").At(0).Get("reference").Str()))
	if endpoints.ownerOf(endpoint) != services.ownerOf(service) {
		return nil, err
	}
	return endpoint, err
}

// lastPart returns the ID in a reference.
func lastPart(reference string) string { return reference[strings.LastIndexAny(reference, "/:")+1:] }

// party is one side of a referral or booking.
type party struct {
	// Service is empty for an organisation that books without providing one.
	Service      string `json:"service,omitempty"`
	Organisation string `json:"organisation"`
	// Mailbox is empty for a service without an active endpoint.
	Mailbox string `json:"mailbox,omitempty"`
}

// endpoint returns the party's identifier in message headers.
func (p party) endpoint() string {
	if p.Service == "" {
		return odsSystem + "|" + p.Organisation
	}
	return serviceSystem + "|" + p.Service
}

// is reports whether two parties are the same. It also compares the organisation, because another one may register the
// number of a deleted service.
func (p party) is(other party) bool {
	return p.Service == other.Service && p.Organisation == other.Organisation
}

// provider is a registered service.
type provider struct {
	party
	resource *fhir.Value
}

func providerOf(r record.Reader, resource *fhir.Value) (provider, error) {
	p := provider{party{Service: identifierIn(resource.Get("identifier"), serviceSystem), Organisation: services.ownerOf(resource)}, resource}
	endpoint, err := endpointOf(r, resource)
	if endpoint.Get("status").Str() == "active" {
		p.Mailbox = mailboxOf(endpoint)
	}
	return p, err
}

// open reports whether the service accepts new referrals and bookings.
func (p provider) open() bool {
	active := p.resource.Get("active")
	return p.Mailbox != "" && (active == nil || active.Text == "true")
}

// accepts reports whether the service accepts referrals for a use case.
func (p provider) accepts(useCase string) bool {
	listed := p.useCases()
	return slices.Contains(listed, useCase) || useCase == deprecatedPharmacyCase && slices.Contains(listed, pharmacyCase)
}

// useCases returns the use cases that the service lists, or all of them if it lists none.
func (p provider) useCases() []string {
	named := codesIn(p.resource.Get("category"), "")
	return slices.DeleteFunc(slices.Clone(useCases), func(code string) bool {
		return named != nil && !slices.ContainsFunc(named, func(n string) bool { return strings.EqualFold(n, code) })
	})
}

// provider returns the service with a number. If there is none, it returns the error absent.
func (c *call) provider(ctx context.Context, number string, absent error) (p provider, err error) {
	err = c.current(ctx, registrySubject, func(r record.Reader) error {
		resource, err := services.find(r, serviceSystem, number)
		switch {
		case err != nil:
			return err
		case identifierIn(resource.Get("identifier"), serviceSystem) != number || resource == nil:
			return nil
		}
		p, err = providerOf(r, resource)
		return err
	})
	if err == nil && p.resource == nil {
		return c.deletedProvider(ctx, number, absent)
	}
	return p, err
}

// ownProvider returns the caller's service, for a request that does not name it: the target if the caller provides
// that, or else the organisation's first. If the organisation has none, the result has no resource.
func (c *call) ownProvider(ctx context.Context) (p provider, err error) {
	if c.target.Organisation == c.organisation {
		return c.target, nil
	}
	p.Organisation = c.organisation
	err = c.current(ctx, registrySubject, func(r record.Reader) error {
		ids, err := services.idsOwnedBy(r, c.organisation, 1)
		if err != nil || ids == nil {
			return err
		}
		resource, _, err := services.get(r, ids[0])
		if err == nil {
			p, err = providerOf(r, resource)
		}
		return err
	})
	return p, err
}
