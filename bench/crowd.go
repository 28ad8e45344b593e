package bench

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"vertebra/bench/drive"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
	"vertebra/bench/prescribing"
)

// CrowdSettings say how clients ask, and about which people.
type CrowdSettings struct {
	Mix      Mix
	Protocol Protocol
	// Clients are spread over the targets in turn, each with connections of its own.
	Clients int
	// People are held, made of Seed, which draws what is asked too.
	People int
	Seed   uint64
	// Batch is how many operations a call over the stream carries, where a call can carry
	// several.
	Batch int
	// Nonce tells what this run makes from what others made.
	Nonce uint64
	// Uniform draws all people equally often; else few are asked for often, as Zipf
	// has it.
	Uniform bool
}

// Crowd is clients of a mix, for drive.Run. Its people, and what it learns of them, are
// shared by its clients.
type Crowd struct {
	settings CrowdSettings
	people   population
	recorder *outcome.Recorder
	clients  []*member
	// acknowledged are the versions that people are known to have, by their place: what a
	// read that begins later may not be older than.
	acknowledged []acknowledged
	// changes: one person in changedOf is changed, and not looked for by what is changed.
	changes bool
	// loaded counts the people loaded by this run, beyond those held before.
	loaded atomic.Uint64
	// registered counts the deaths.
	registered atomic.Uint64
	street     *street
}

type acknowledged struct{ version, at atomic.Int64 }

// street is prescriptions on their way: places of the series.
type street struct {
	series         prescribing.Series
	signer         *prescribing.Signer
	made           atomic.Int64
	ordered, given chan handled
}

// handled is a prescription, and the answer of the release that gave it.
type handled struct {
	place   int
	release string
}

// streetCapacity bounds what waits between an order and its release.
const streetCapacity = 1 << 16

func newStreet(series prescribing.Series, signer *prescribing.Signer) *street {
	return &street{series: series, signer: signer, ordered: make(chan handled, streetCapacity), given: make(chan handled, streetCapacity)}
}

// NewCrowd connects the clients of a mix. Nothing travels before they are driven.
func NewCrowd(targets []Target, s CrowdSettings, r *outcome.Recorder) (*Crowd, error) {
	if s.Mix.has(opUpdate, opRegisterDeath, opCancelDeath, opConfirm, opRefer, opRevoke, opReferrals, opEncounters, opBook, opCancelBooking) && s.People < changedOf*s.Clients {
		return nil, fmt.Errorf("bench: there have to be %d people for %d clients to change them", changedOf*s.Clients, s.Clients)
	}
	signer, err := prescribing.NewSigner(time.Now())
	if err != nil {
		return nil, err
	}
	known := operations()
	draws := make([]drawing, len(s.Mix.Shares))
	for i, share := range s.Mix.Shares {
		if draws[i] = known[share.Operation]; draws[i] == nil {
			return nil, fmt.Errorf("bench: the mix %s has an operation %q that there is not", s.Mix.Name, share.Operation)
		}
	}
	c := newCrowd(targets, s, r, draws)
	c.changes = true
	c.street = newStreet(prescribing.Series{Seed: s.Nonce, Patients: min(s.People, 500_000), Pharmacies: 1000}, signer)
	return c, nil
}

// newCrowd connects clients whose operations are drawn by draws, one for each share of the mix.
func newCrowd(targets []Target, s CrowdSettings, r *outcome.Recorder, draws []drawing) *Crowd {
	c := &Crowd{settings: s, recorder: r, people: newPopulation(Settings{Seed: s.Seed, Patients: s.People}), acknowledged: make([]acknowledged, s.People)}
	for i := range s.Clients {
		m := &member{crowd: c, target: targets[i%len(targets)], number: i, dice: randomOf(s.Seed, s.Mix.Name, i), versions: map[int]ownKnowledge{}, sessions: map[Protocol]session{}}
		m.zipf = rand.NewZipf(m.dice, zipfExponent, zipfFlat, uint64(s.People-1))
		for k, share := range s.Mix.Shares {
			m.total += share.Weight
			m.shares = append(m.shares, drawn{m.total, draws[k], r.Counter(share.Operation, kindOf(share.Operation), m.target.DataCentre)})
		}
		c.clients = append(c.clients, m)
	}
	return c
}

// Zipf over people: the place k is drawn like 1/(zipfFlat+k)^zipfExponent. At a million
// people the busiest is asked for once in 700 times, and half of all questions are about
// 2 % of them.
const (
	zipfExponent = 1.05
	zipfFlat     = 50
)

// Clients are those to drive.
func (c *Crowd) Clients() (clients []drive.Client) {
	for _, m := range c.clients {
		clients = append(clients, m)
	}
	return clients
}

// Close closes all connections.
func (c *Crowd) Close() {
	for _, m := range c.clients {
		m.close()
	}
}

// member is one client of a crowd, used by one goroutine.
type member struct {
	crowd  *Crowd
	target Target
	number int
	dice   *rand.Rand
	zipf   *rand.Zipf
	shares []drawn
	total  int

	// sessions are connections, made when they are first needed; the others name some.
	sessions map[Protocol]session
	http     *httpSession
	unary    *unarySession
	stream   *streamSession

	// versions are of the people that only this client changes.
	versions map[int]ownKnowledge
	open     errands

	// now is the operation that was drawn, counter counts it.
	now     operation
	counter *outcome.Counter
	answers []answer
	sent    time.Time
}

// ownKnowledge is what a client knows of a person that it changes.
type ownKnowledge struct {
	version uint64
	gender  string
}

// drawn is a share with the sum of all up to it.
type drawn struct {
	upTo    int
	draw    drawing
	counter *outcome.Counter
}

func (m *member) close() {
	for _, s := range m.sessions {
		s.close()
	}
}

// anyone draws a person whose record every caller may read, and their place.
func (m *member) anyone() (place int, p people.Person, err error) {
	return m.crowd.people.draw(m.place)
}

// stride scatters the ranks of Zipf over places: it is prime, and no people are as many.
const stride = 1_000_003

func (m *member) place() int {
	count := m.crowd.people.count
	if m.crowd.settings.Uniform {
		return m.dice.IntN(count)
	}
	return int(m.zipf.Uint64() * stride % uint64(count))
}

// changedOf: a mix may change one person in so many.
const changedOf = 4

// mine is a place near another at which this client alone changes people.
func (m *member) mine(place int) int {
	clients := m.crowd.settings.Clients
	k := place / changedOf
	if k = k - k%clients + m.number; k*changedOf >= m.crowd.people.count {
		k -= clients
	}
	return max(k, 0) * changedOf
}

// httpClient is the client's connection for FHIR over HTTP.
func (m *member) httpClient() *httpSession {
	if m.http == nil {
		m.http = newHTTPSession(m.target)
		m.sessions[HTTP] = m.http
	}
	return m.http
}

// PointerPermission lets the callers of BehindGateway see all pointers: the body of the
// operator's call.
const PointerPermission = `{"appId":"bench","odsCode":"` + recordOrganisation + `","permissions":["allow-all-pointer-types"]}`

// BehindGateway returns the target with what a gateway in front says of its callers, for a
// node that believes it.
func (t Target) BehindGateway() Target {
	t.Header = http.Header{
		"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"bench"}, "Nhsd-Identity-Uuid": {"555254239107"},
		"Nhsd-User-Role-Ids": {"555254240100"}, "Nhsd-User-Roles": {"R8000"}, "Nhsd-Session-Urid": {"555254240100"},
		"Nhsd-Scopes": {"eps:prescribing eps:dispensing vertebra:load"}, "Nhsd-Correlation-Id": {"bench"},
		"Nhsd-End-User-Organisation-Ods": {recordOrganisation},
		"Nhsd-Client-Rp-Details":         {`{"developer.app.name":"bench","developer.app.id":"bench"}`},
		"Nhsd-Connection-Metadata":       {`{"nrl.ods-code":"` + recordOrganisation + `","nrl.app-id":"bench","nrl.permissions":["allow-all-pointer-types"]}`},
	}
	return t
}

// staleness is by how much an answer is older than it may be at most, going by what was
// acknowledged before it was asked for; 0 for none.
func (c *Crowd) staleness(place int, version uint64, asked time.Time) time.Duration {
	a := &c.acknowledged[place]
	newest, at := a.version.Load(), a.at.Load()
	if version == 0 || int64(version) >= newest || at >= asked.UnixNano() {
		return 0
	}
	return time.Duration(asked.UnixNano() - at)
}

// nextLoaded is the place of a person that the node does not hold yet. Those of a run begin at a place of its own:
// an earlier run may have loaded people into the same node, and to put them again changes nothing.
func (c *Crowd) nextLoaded() int {
	others := uint64(max(people.MaxPeople-c.people.count, 1))
	return c.people.count + int((c.settings.Nonce%others+c.loaded.Add(1))%others)
}

// ProtocolOf returns the protocol that the command line calls so: http, grpc, unary,
// stream.
func ProtocolOf(name string) (Protocol, error) {
	if name == "unary" {
		return Unary, nil
	}
	if p := Protocol(name); slices.Contains([]Protocol{HTTP, GRPC, Unary, Stream}, p) {
		return p, nil
	}
	return "", fmt.Errorf("bench: there is no client %q; there are http, grpc, unary, stream", name)
}
