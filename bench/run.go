package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/drive"
	"vertebra/bench/meter"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
	"vertebra/bench/profile"
)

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
	// If set, Profile describes the patients that Prepare loaded.
	Profile *profile.Profile `json:"-"`
}

// Generator returns the generator of the node's patients.
func (s Settings) Generator() *people.Generator {
	if s.Profile != nil {
		return s.Profile.Generator()
	}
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
	patients := newPopulation(s)
	for k := range min(2*checkPeople, s.Patients) {
		i := k / 2
		if k%2 == 1 {
			i = s.Patients - 1 - k/2
		}
		person := patients.person(i)
		if !person.Live {
			continue
		}
		q := readRequest{numbers: []string{string(person.Number)}}
		responses, err := session.read(ctx, q)
		if err != nil {
			return err
		}
		switch fault := q.check(0, responses[0]).fault; fault {
		case "":
			// Both densities use the same NHS numbers. A very restricted record has no birth date.
			if born := gjson.GetBytes(responses[0].body, "birthDate"); born.Exists() && born.Str != person.BirthDate {
				return ErrPatientsNotLoaded
			}
		case faultOfStatus(404), faultOther:
			return ErrPatientsNotLoaded
		default:
			return errors.New("bench: cannot read a patient: " + fault)
		}
	}
	return nil
}

// Run measures one workload in a closed loop, choosing patients uniformly. Failed requests are counted in the result.
// An error means that the measurement itself failed or ctx ended.
func Run(ctx context.Context, t Target, w Workload, s Settings) (Result, error) {
	recorder := outcome.NewRecorder(time.Now())
	load := newLoadGenerator([]Target{t}, LoadSettings{
		Mix:      Mix{Name: w.Name, Shares: []Share{{w.Name, 1}}},
		Protocol: w.Protocol, Clients: s.Clients, People: s.Patients, Seed: s.Seed, Batch: w.Batch, Uniform: true,
		NationalDensity: s.NationalDensity,
	}, recorder, []operationFunc{w.draw})
	defer load.Close()
	// Each client sends at least one request, so all connections are open after the warm-up.
	if _, err := drive.Run(ctx, load.Clients(), drive.Pacing{}, s.WarmUp); err != nil {
		return Result{}, err
	}
	before, err := t.usage(ctx)
	if err != nil {
		return Result{}, err
	}
	recorder.Begin()
	began := time.Now()
	if _, err := drive.Run(ctx, load.Clients(), drive.Pacing{}, s.Measure); err != nil {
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
		return used, fmt.Errorf("bench: cannot read a node's metrics at %s", t.Admin)
	}
	return used, nil
}
