package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"vertebra/bench/drive"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
)

// Target is where a node answers, as host:port, and how clients identify themselves.
type Target struct {
	HTTP, GRPC string
	// Admin serves the node's metrics; empty leaves out what they tell.
	Admin string
	// Token is a bearer token; empty sends none.
	Token string
	// Header is sent with each request, over gRPC as metadata: what a gateway in front says
	// of the caller.
	Header http.Header
	// MaxAge is how old reads may be; 0 reads linearizably.
	MaxAge time.Duration
	// DataCentre is where the node stands, and clients that ask it.
	DataCentre string

	// If set, dial opens HTTP connections instead of TCP.
	dial dialFunc
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Settings is how to measure.
type Settings struct {
	// Patients and Seed say which people the node holds: the first so many of the seed. The seed is
	// that of the choice among them, too.
	Patients int    `json:"patients"`
	Seed     uint64 `json:"seed"`
	// Clients ask at the same time, each with a connection of its own.
	Clients int `json:"clients"`
	// WarmUp passes before anything is counted, Measure is then counted; each workload has both.
	WarmUp  time.Duration `json:"warm_up_ns"`
	Measure time.Duration `json:"measure_ns"`
	// Nonce makes the names that Fresh writes. It has to be another one each time: a name of
	// an earlier run is history, and a fuzzy search finds it there.
	Nonce uint64 `json:"nonce"`
}

// ErrOtherPeople: the node does not hold the people that it is asked for.
var ErrOtherPeople = errors.New("bench: the node does not hold these people")

// checkPeople is how many of the first and of the last people Check asks for.
const checkPeople = 8

// Check returns ErrOtherPeople unless the node answers with the first and the last of
// the people: a run against another load would measure how fast a search finds nothing.
func Check(ctx context.Context, t Target, s Settings) error {
	session := newHTTPSession(t)
	defer session.close()
	generator := newPopulation(s).generator
	for k := range min(2*checkPeople, s.Patients) {
		i := k / 2
		if k%2 == 1 {
			i = s.Patients - 1 - k/2
		}
		person := generator.Person(i)
		if !person.Live {
			continue
		}
		q := question{numbers: []string{string(person.Number)}}
		answers, err := session.ask(ctx, q)
		if err != nil {
			return err
		}
		switch fault := q.judge(0, answers[0]).fault; fault {
		case "":
		case faultOfStatus(404), faultOther:
			return ErrOtherPeople
		default:
			return errors.New("bench: the node answers a read with " + fault)
		}
	}
	return nil
}

// Run measures one workload in a closed loop, by clients that ask for all people equally often. What the node
// does wrong is in the result; an error is of the measuring itself, or ctx's.
func Run(ctx context.Context, t Target, w Workload, s Settings) (Result, error) {
	recorder := outcome.NewRecorder(time.Now())
	crowd := newCrowd([]Target{t}, CrowdSettings{
		Mix:      Mix{Name: w.Name, Shares: []Share{{w.Name, 1}}},
		Protocol: w.Protocol, Clients: s.Clients, People: s.Patients, Seed: s.Seed, Batch: w.Batch, Uniform: true,
	}, recorder, []drawing{w.draw})
	defer crowd.Close()
	// Each client asks once at least, so that all connections stand when the warm-up is over.
	if _, err := drive.Run(ctx, crowd.Clients(), drive.Paced{}, s.WarmUp); err != nil {
		return Result{}, err
	}
	before, err := t.usage(ctx)
	if err != nil {
		return Result{}, err
	}
	recorder.Begin()
	began := time.Now()
	if _, err := drive.Run(ctx, crowd.Clients(), drive.Paced{}, s.Measure); err != nil {
		return Result{}, err
	}
	elapsed, seen := time.Since(began), recorder.End()[0]
	after, err := t.usage(ctx)
	if err != nil {
		return Result{}, err
	}
	return newResult(w, s.Clients, seen, elapsed, before, after)
}

// usage is what the node has used so far; nothing where Admin is empty.
func (t Target) usage(ctx context.Context) (meter.Usage, error) {
	used := meter.Server{Admin: t.Admin}.Read(ctx)
	if t.Admin != "" && !used.Told {
		return used, fmt.Errorf("bench: %s does not tell a node's metrics", t.Admin)
	}
	return used, nil
}
