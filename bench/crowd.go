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

// CrowdSettings configures a [Crowd].
type CrowdSettings struct {
	Mix      Mix
	Protocol Protocol
	// Clients is the number of clients. They are assigned to targets round-robin and share no connections.
	Clients int
	// People is the number of loaded patients. Seed generates both them and the requests.
	People int
	Seed   uint64
	// Batch is the number of operations per stream message, for operations that can be batched.
	Batch int
	// Nonce distinguishes this run's data from that of other runs.
	Nonce uint64
	// Uniform selects patients uniformly instead of from a Zipf distribution.
	Uniform bool
}

// Crowd generates the load of a mix. It provides the clients for drive.Run and holds their shared state.
type Crowd struct {
	settings CrowdSettings
	people   population
	recorder *outcome.Recorder
	clients  []*member
	// acknowledged holds the last acknowledged version by patient index, to detect stale reads.
	acknowledged []acknowledged
	// If changes is set, one patient in changedOf may be updated, and searches avoid those patients.
	changes bool
	// loaded counts the patients that this run has added.
	loaded atomic.Uint64
	// registered counts the deaths.
	registered atomic.Uint64
	street     *street
}

type acknowledged struct{ version, at atomic.Int64 }

// street queues prescriptions between order, release and dispensing.
type street struct {
	series         prescribing.Series
	signer         *prescribing.Signer
	made           atomic.Int64
	ordered, given chan handled
}

// handled is a prescription's index in the series and, once it is released, the id of the release response.
type handled struct {
	place   int
	release string
}

// streetCapacity is the capacity of each prescription queue.
const streetCapacity = 1 << 16

func newStreet(series prescribing.Series, signer *prescribing.Signer) *street {
	return &street{series: series, signer: signer, ordered: make(chan handled, streetCapacity), given: make(chan handled, streetCapacity)}
}

// NewCrowd creates the clients of a mix. They connect on first use.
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

// newCrowd creates the clients. draws has one generator for each share of the mix.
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

// Rank k is chosen with a probability proportional to 1/(zipfFlat+k)^zipfExponent. Among a million patients, the
// hottest gets one request in 700, and 2% of them get half of all requests.
const (
	zipfExponent = 1.05
	zipfFlat     = 50
)

// Clients returns the clients to pass to drive.Run.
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

// member is one client of a [Crowd]. It is not safe for concurrent use.
type member struct {
	crowd  *Crowd
	target Target
	number int
	dice   *rand.Rand
	zipf   *rand.Zipf
	shares []drawn
	total  int

	// sessions holds the lazily opened connections. The next three fields are typed references to its entries.
	sessions map[Protocol]session
	http     *httpSession
	unary    *unarySession
	stream   *streamSession

	// versions caches the state of the patients that only this client updates.
	versions map[int]ownKnowledge
	open     errands

	// now is the current operation, and counter records its result.
	now     operation
	counter *outcome.Counter
	answers []answer
	sent    time.Time
}

// ownKnowledge is the last known state of a patient that the client updates.
type ownKnowledge struct {
	version uint64
	gender  string
}

// drawn is a share of the mix with its cumulative weight.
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

// anyone picks an unrestricted patient and also returns the patient's index.
func (m *member) anyone() (place int, p people.Person, err error) {
	return m.crowd.people.draw(m.place)
}

// stride is a prime that scatters Zipf ranks over patient indexes.
const stride = 1_000_003

func (m *member) place() int {
	count := m.crowd.people.count
	if m.crowd.settings.Uniform {
		return m.dice.IntN(count)
	}
	return int(m.zipf.Uint64() * stride % uint64(count))
}

// A mix may update one patient in changedOf.
const changedOf = 4

// mine returns the index of a patient near place that only this client updates.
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

// PointerPermission is the body of the admin request that lets callers of BehindGateway see all pointers.
const PointerPermission = `{"appId":"bench","odsCode":"` + recordOrganisation + `","permissions":["allow-all-pointer-types"]}`

// BehindGateway returns t with the identity headers of an API gateway. The node must trust these headers.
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

// staleness returns how long before the request a newer version had been acknowledged, or 0 if none had.
func (c *Crowd) staleness(place int, version uint64, asked time.Time) time.Duration {
	a := &c.acknowledged[place]
	newest, at := a.version.Load(), a.at.Load()
	if version == 0 || int64(version) >= newest || at >= asked.UnixNano() {
		return 0
	}
	return time.Duration(asked.UnixNano() - at)
}

// nextLoaded returns the index of a patient that is not loaded yet. Each run starts at its own offset, because
// reloading the patients of an earlier run would write nothing.
func (c *Crowd) nextLoaded() int {
	others := uint64(max(people.MaxPeople-c.people.count, 1))
	return c.people.count + int((c.settings.Nonce%others+c.loaded.Add(1))%others)
}

// ProtocolOf parses a protocol name from the command line: http, grpc, unary or stream.
func ProtocolOf(name string) (Protocol, error) {
	if name == "unary" {
		return Unary, nil
	}
	if p := Protocol(name); slices.Contains([]Protocol{HTTP, GRPC, Unary, Stream}, p) {
		return p, nil
	}
	return "", fmt.Errorf("bench: there is no client %q; there are http, grpc, unary, stream", name)
}
