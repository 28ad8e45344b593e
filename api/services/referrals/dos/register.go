package dos

import (
	"slices"
	"strings"
	"sync"

	"vertebra/api/fhir"
	"vertebra/api/framework/rest"
	"vertebra/storage/record"
)

const (
	// RegisterSubject is the subject of the register's records.
	RegisterSubject = record.Subject(record.ControlPrefix + "referral-services")
	// ResourcePrefix precedes the ID in the key of a resource. The register's other records are indexes.
	ResourcePrefix = "id/"
)

func serviceKey(id string) record.Key {
	return record.Key{Subject: RegisterSubject, Table: record.HealthcareServices, Rest: ResourcePrefix + id}
}

// readService returns nil for an unknown ID.
func readService(r record.Reader, id string) (*fhir.Value, error) {
	rec, found, err := r.Get(serviceKey(id))
	if err != nil || !found {
		return nil, err
	}
	return rest.Decode(rec.Body)
}

// register mirrors the services that a search can find. It is safe for concurrent use.
type register struct {
	mu                              sync.RWMutex
	byID                            map[string]*listing
	byType, bySpecialty, byProvider codeIndex
}

func newRegister() *register {
	return &register{byID: map[string]*listing{}, byType: codeIndex{}, bySpecialty: codeIndex{}, byProvider: codeIndex{}}
}

// Put implements mirror.Mirror. A corrupt record counts as deleted.
func (r *register) Put(key record.Key, body []byte) {
	id, isResource := strings.CutPrefix(key.Rest, ResourcePrefix)
	if !isResource {
		return
	}
	var next *listing
	if resource, err := fhir.ParseJSON(body); err == nil {
		next = listingOf(id, resource)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.byID[id]; old != nil {
		delete(r.byID, id)
		r.byType.remove(old.types, old)
		r.bySpecialty.remove(old.specialties, old)
		r.byProvider.remove(providerCodes(old.provider), old)
	}
	if next != nil {
		r.byID[next.id] = next
		r.byType.add(next.types, next)
		r.bySpecialty.add(next.specialties, next)
		r.byProvider.add(providerCodes(next.provider), next)
	}
}

// candidates returns a superset of a query's matches, without duplicates. It uses the most selective list of codes.
func (r *register) candidates(q Query) []*listing {
	var near *box
	if q.hasRadius() {
		near = new(boxAround(*q.From, q.WithinKM))
	}
	var index codeIndex
	var codes []string
	fewest := 0
	consider := func(in codeIndex, criteria []AnyOf) {
		for _, criterion := range criteria {
			distinct := distinctCodes(criterion)
			if n := in.count(distinct, near); index == nil || n < fewest {
				index, codes, fewest = in, distinct, n
			}
		}
	}
	// Writes to the control group wait for this lock, so it covers only the copying of pointers.
	r.mu.RLock()
	consider(r.byType, q.Types)
	consider(r.bySpecialty, q.Specialties)
	if q.Provider != "" {
		consider(r.byProvider, []AnyOf{providerCodes(q.Provider)})
	}
	found := make([]*listing, 0, fewest)
	for _, code := range codes {
		for listings := range index[code].within(near) {
			found = append(found, listings...)
		}
	}
	r.mu.RUnlock()
	if len(codes) == 1 {
		return found
	}
	seen := map[*listing]bool{}
	return slices.DeleteFunc(found, func(l *listing) (repeated bool) {
		repeated, seen[l] = seen[l], true
		return repeated
	})
}

// codeIndex holds a grid for each code, regardless of its system.
type codeIndex map[string]grid

func distinctCodes(codes []Code) []string {
	distinct := make([]string, len(codes))
	for i, c := range codes {
		distinct[i] = c.Code
	}
	slices.Sort(distinct)
	return slices.Compact(distinct)
}

func (x codeIndex) add(codes []Code, l *listing) {
	for _, code := range distinctCodes(codes) {
		if x[code] == nil {
			x[code] = grid{}
		}
		x[code][l.cell] = append(x[code][l.cell], l)
	}
}

func (x codeIndex) remove(codes []Code, l *listing) {
	for _, code := range distinctCodes(codes) {
		g := x[code]
		g[l.cell] = slices.DeleteFunc(g[l.cell], func(other *listing) bool { return other == l })
		if len(g[l.cell]) == 0 {
			delete(g, l.cell)
		}
		if len(g) == 0 {
			delete(x, code)
		}
	}
}

func (x codeIndex) count(codes []string, near *box) (n int) {
	for _, code := range codes {
		for listings := range x[code].within(near) {
			n += len(listings)
		}
	}
	return n
}
