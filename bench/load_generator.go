package bench

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/bench/drive"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
	"vertebra/bench/prescribing"
	"vertebra/bench/profile"
)

// LoadSettings configures a [LoadGenerator].
type LoadSettings struct {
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
	// NationalDensity reports whether the patients are generated at national density.
	NationalDensity bool
	// Years is the length of the history with which a new cluster's patients are loaded.
	Years int `json:",omitempty"`
	// Generators is the number of programs that generate load together, and Generator is this one's index, from 0. They
	// change disjoint sets of patients. Zero means one.
	Generator, Generators int `json:",omitempty"`
	// If set, Profile describes the patients that Prepare loaded, and no other record is changed.
	Profile *profile.Profile `json:"-"`
	// If set, Listed holds the patients to read and search for instead of generated ones. Its length must be People.
	Listed []people.Person `json:"-"`
}

// Population returns the settings that identify the generated patients.
func (s LoadSettings) Population() Settings {
	return Settings{Patients: s.People, Seed: s.Seed, NationalDensity: s.NationalDensity, Profile: s.Profile}
}

// minPeople returns the size of the smallest population that gives each writer patients of its own.
func (s LoadSettings) minPeople() int {
	each := 0
	if s.Mix.has(opOrder, opRelease, opNotify, opTrack, "summary-upload", opVaccinate, opReadVaccination,
		opCorrectVaccination, opDeleteVaccination, opNominated, opPoint, opSupersede) {
		each = SummaryEvery
	}
	if s.Mix.has(opUpdate, opRegisterDeath, opCancelDeath, opConfirm, opRefer, opRevoke, opReferrals, opEncounters,
		opBook, opCancelBooking, opCollectEvent, opEventDelay) {
		each = max(each, blockSize*s.Clients)
	}
	return each * s.partition().count
}

// LoadGenerator generates the load of a mix. It provides the clients for drive.Run and holds their shared state.
type LoadGenerator struct {
	settings LoadSettings
	people   population
	recorder *outcome.Recorder
	clients  []*loadClient
	// acknowledged holds the last acknowledged version by patient index, to detect stale reads.
	acknowledged []acknowledged
	// confirmed holds the patients whose mark this run has seen.
	confirmed indexSet
	// If changes is set, the mix writes to the population, and searches avoid the patients that may be updated.
	changes bool
	// loaded counts the patients that this run has added.
	loaded atomic.Uint64
	// registered counts the deaths.
	registered    atomic.Uint64
	prescriptions *prescriptionQueues
	// spellings is the set of misspelt names that drawUnseenTrace has used.
	spellings sync.Map
	claims    eventClaims
}

type acknowledged struct{ version, at atomic.Int64 }

// prescriptionQueues queues prescriptions between order, release and dispensing.
type prescriptionQueues struct {
	series         prescribing.Series
	signer         *prescribing.Signer
	made           atomic.Int64
	ordered, given chan queuedPrescription
}

// queuedPrescription is a prescription and, once it is released, the ID of the release response.
type queuedPrescription struct {
	*prescribing.Prescription
	release string
}

// queueCapacity is the capacity of each prescription queue.
const queueCapacity = 1 << 16

func newPrescriptionQueues(series prescribing.Series, signer *prescribing.Signer) *prescriptionQueues {
	return &prescriptionQueues{series: series, signer: signer, ordered: make(chan queuedPrescription, queueCapacity), given: make(chan queuedPrescription, queueCapacity)}
}

// NewLoadGenerator creates the clients of a mix. They connect on first use.
func NewLoadGenerator(targets []Target, s LoadSettings, r *outcome.Recorder) (*LoadGenerator, error) {
	if least := s.minPeople(); s.People < least {
		return nil, fmt.Errorf("bench: this many clients and generators need at least %d patients", least)
	}
	s.Nonce += uint64(s.Generator) * 0x9e3779b97f4a7c15 // generators that start together have similar nonces
	signer, err := s.Profile.Signer()
	if err != nil {
		return nil, err
	}
	known := operations()
	draws := make([]operationFunc, len(s.Mix.Shares))
	for i, share := range s.Mix.Shares {
		if draws[i] = known[share.Operation]; draws[i] == nil {
			return nil, fmt.Errorf("bench: the mix %s has the unknown operation %q", s.Mix.Name, share.Operation)
		}
	}
	c := newLoadGenerator(targets, s, r, draws)
	c.changes, c.confirmed = true, newIndexSet(s.People)
	c.prescriptions = newPrescriptionQueues(prescribing.Series{Seed: s.Nonce, Patients: min(s.People, 500_000), Pharmacies: 1000}, signer)
	return c, nil
}

// newLoadGenerator creates the clients. draws has one generator for each share of the mix.
func newLoadGenerator(targets []Target, s LoadSettings, r *outcome.Recorder, draws []operationFunc) *LoadGenerator {
	c := &LoadGenerator{settings: s, recorder: r, people: newPopulation(s.Population()), acknowledged: make([]acknowledged, s.People)}
	c.people.listed = s.Listed
	for i := range s.Clients {
		m := &loadClient{
			load: c, target: targets[i%len(targets)], number: i, rng: randomOf(s.Seed, s.Mix.Name, s.Generator<<16+i),
			versions: map[int]patientState{}, sessions: map[Protocol]session{},
		}
		m.zipf = rand.NewZipf(m.rng, zipfExponent, zipfFlat, uint64(s.People-1))
		for k, share := range s.Mix.Shares {
			m.total += share.Weight
			m.shares = append(m.shares, weightedOperation{m.total, draws[k], r.Counter(share.Operation, kindOf(share.Operation), m.target.DataCentre)})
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
func (c *LoadGenerator) Clients() (clients []drive.Client) {
	for _, m := range c.clients {
		clients = append(clients, m)
	}
	return clients
}

// Close closes all connections.
func (c *LoadGenerator) Close() {
	for _, m := range c.clients {
		m.close()
	}
}

// loadClient is one client of a [LoadGenerator]. It is not safe for concurrent use.
type loadClient struct {
	load   *LoadGenerator
	target Target
	number int
	rng    *rand.Rand
	zipf   *rand.Zipf
	shares []weightedOperation
	total  int

	// sessions holds the lazily opened connections. The next three fields are typed references to its entries.
	sessions map[Protocol]session
	http     *httpSession
	unary    *unarySession
	stream   *streamSession

	// versions caches the state of the patients that only this client updates.
	versions map[int]patientState
	open     openResources
	// lastEvent is the newest event that the client has listed while it measures delays.
	lastEvent string

	// now is the current operation, and counter records its result.
	now       operation
	counter   *outcome.Counter
	responses []patientResponse
	sent      time.Time
}

// patientState is the last known state of a patient that the client updates.
type patientState struct {
	version uint64
	gender  string
}

// weightedOperation is a share of the mix with its cumulative weight.
type weightedOperation struct {
	upTo    int
	draw    operationFunc
	counter *outcome.Counter
}

func (m *loadClient) close() {
	for _, s := range m.sessions {
		s.close()
	}
}

// randomPatient picks an unrestricted patient and also returns the patient's index.
func (m *loadClient) randomPatient() (place int, p people.Person, err error) {
	return m.load.people.draw(m.place)
}

// patientWithRecords is like randomPatient, but selects only patients with prepared records.
func (m *loadClient) patientWithRecords() (place int, p people.Person, err error) {
	patients := m.load.people.withRecords()
	return patients.draw(func() int { return m.place() % patients.count })
}

// stride is a prime that scatters Zipf ranks over patient indexes.
const stride = 1_000_003

func (m *loadClient) place() int {
	count := m.load.people.count
	if m.load.settings.Uniform {
		return m.rng.IntN(count)
	}
	return int(m.zipf.Uint64() * stride % uint64(count))
}

// httpClient is the client's connection for FHIR over HTTP.
func (m *loadClient) httpClient() *httpSession {
	if m.http == nil {
		m.http = newHTTPSession(m.target)
		m.sessions[HTTP] = m.http
	}
	return m.http
}

// staleness returns how long before the request a newer version had been acknowledged, or 0 if none had.
func (c *LoadGenerator) staleness(place int, version uint64, asked time.Time) time.Duration {
	a := &c.acknowledged[place]
	newest, at := a.version.Load(), a.at.Load()
	if version == 0 || int64(version) >= newest || at >= asked.UnixNano() {
		return 0
	}
	return time.Duration(asked.UnixNano() - at)
}

// ParseProtocol parses a protocol name from the command line: http, grpc, unary or stream.
func ParseProtocol(name string) (Protocol, error) {
	if name == "unary" {
		return Unary, nil
	}
	if p := Protocol(name); slices.Contains([]Protocol{HTTP, GRPC, Unary, Stream}, p) {
		return p, nil
	}
	return "", fmt.Errorf("bench: unknown client %q: use http, grpc, unary or stream", name)
}
