package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/drive"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
)

// Target holds a node's addresses, as host:port, and the clients' credentials.
type Target struct {
	HTTP, GRPC string
	// If set, Admin is the address from which the node's metrics are read.
	Admin string
	// Token is a bearer token; empty sends none.
	Token string
	// Header holds gateway identity headers. It is sent with each request, as metadata over gRPC.
	Header http.Header
	// MaxAge is how old reads may be; 0 reads linearizably.
	MaxAge time.Duration
	// DataCentre is the location of the node and its clients.
	DataCentre string

	// If set, dial opens HTTP connections instead of TCP.
	dial dialFunc
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Settings configures a measurement.
type Settings struct {
	// The node holds the first Patients patients of Seed. Seed also determines the requests.
	Patients int    `json:"patients"`
	Seed     uint64 `json:"seed"`
	// Clients is the number of concurrent clients, each with its own connection.
	Clients int `json:"clients"`
	// Each workload runs unmeasured for WarmUp and is then measured for Measure.
	WarmUp  time.Duration `json:"warm_up_ns"`
	Measure time.Duration `json:"measure_ns"`
	// Nonce seeds the names that Fresh writes. It must differ between runs, because fuzzy searches match former names.
	Nonce uint64 `json:"nonce"`
	// NationalDensity reports whether the patients were generated at national density.
	NationalDensity bool `json:"national_density,omitempty"`
}

// Generator returns the generator of the node's patients.
func (s Settings) Generator() *people.Generator {
	return people.New(s.Seed).WithNationalDensity(s.NationalDensity)
}

// ErrPatientsNotLoaded means that the node was not loaded with the expected patients.
var ErrPatientsNotLoaded = errors.New("bench: the node does not hold these people")

// checkPeople is the number of patients that Check reads at each end of the range.
const checkPeople = 8

// Check returns ErrPatientsNotLoaded unless the node holds the first and last few patients. A run against other data would
// measure only empty searches.
func Check(ctx context.Context, t Target, s Settings) error {
	session := newHTTPSession(t)
	defer session.close()
	generator := s.Generator()
	for k := range min(2*checkPeople, s.Patients) {
		i := k / 2
		if k%2 == 1 {
			i = s.Patients - 1 - k/2
		}
		person := generator.Person(i)
		if !person.Live {
			continue
		}
		q := readRequest{numbers: []string{string(person.Number)}}
		answers, err := session.ask(ctx, q)
		if err != nil {
			return err
		}
		switch fault := q.check(0, answers[0]).fault; fault {
		case "":
			// Both densities use the same NHS numbers. A very restricted record has no birth date.
			if born := gjson.GetBytes(answers[0].body, "birthDate"); born.Exists() && born.Str != person.BirthDate {
				return ErrPatientsNotLoaded
			}
		case faultOfStatus(404), faultOther:
			return ErrPatientsNotLoaded
		default:
			return errors.New("bench: the node answers a read with " + fault)
		}
	}
	return nil
}

// Run measures one workload in a closed loop, choosing patients uniformly. Failed requests are counted in the result.
// An error means that the measurement itself failed or ctx ended.
func Run(ctx context.Context, t Target, w Workload, s Settings) (Result, error) {
	recorder := outcome.NewRecorder(time.Now())
	crowd := newLoadGenerator([]Target{t}, LoadSettings{
		Mix:      Mix{Name: w.Name, Shares: []Share{{w.Name, 1}}},
		Protocol: w.Protocol, Clients: s.Clients, People: s.Patients, Seed: s.Seed, Batch: w.Batch, Uniform: true,
		NationalDensity: s.NationalDensity,
	}, recorder, []operationFunc{w.draw})
	defer crowd.Close()
	// Each client sends at least one request, so all connections are open after the warm-up.
	if _, err := drive.Run(ctx, crowd.Clients(), drive.Pacing{}, s.WarmUp); err != nil {
		return Result{}, err
	}
	before, err := t.usage(ctx)
	if err != nil {
		return Result{}, err
	}
	recorder.Begin()
	began := time.Now()
	if _, err := drive.Run(ctx, crowd.Clients(), drive.Pacing{}, s.Measure); err != nil {
		return Result{}, err
	}
	elapsed, seen := time.Since(began), recorder.End()[0]
	after, err := t.usage(ctx)
	if err != nil {
		return Result{}, err
	}
	return newResult(w, s.Clients, seen, elapsed, before, after)
}

// usage returns the node's resource usage so far, or zero if Admin is empty.
func (t Target) usage(ctx context.Context) (meter.Usage, error) {
	used := meter.Server{Admin: t.Admin}.Read(ctx)
	if t.Admin != "" && !used.Scraped {
		return used, fmt.Errorf("bench: %s does not tell a node's metrics", t.Admin)
	}
	return used, nil
}
