package deploy

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// patient tracks one patient's record. One goroutine uses it at a time.
type patient struct {
	number  string
	version int // the newest version that any node has acknowledged or returned
}

// traffic reads and updates patients, and fails the test if a node returns an older version than one already seen. Each
// update follows a read, so a lost write is noticed before it can be repeated.
type traffic struct {
	t        *testing.T
	client   *http.Client
	pods     []*pod
	patients []*patient
	// roundTrip is the shortest round trip between two nodes.
	roundTrip time.Duration
	writes    [3]atomic.Int64 // acknowledged writes, by the data centre of the node
}

// call sends a request about a patient to a node, and checks the record in the response.
func (tr *traffic) call(p *pod, of *patient, method, body string, headers ...string) error {
	headers = append(headers, "NHSD-Access-Mode: user-restricted", "NHSD-Application-ID: test",
		"NHSD-Identity-UUID: 555000000001", "NHSD-User-Role-IDs: 555000000002", "NHSD-User-Roles: R8000",
		"NHSD-End-User-Organisation-ODS: A83008")
	response, record, err := send(tr.client, method, "https://"+p.address("https")+patientsPath+of.number, body, headers...)
	if err != nil {
		return err
	}
	var version int
	_, err = fmt.Sscanf(response.Header.Get("ETag"), `W/"%d"`, &version)
	if err != nil || version < of.version || !strings.Contains(record, emailAt(version)) {
		tr.t.Errorf("%s returned version %d after version %d: %s", p.name, version, of.version, record)
	}
	of.version = version
	return nil
}

func (tr *traffic) read(p *pod, of *patient) error { return tr.call(p, of, http.MethodGet, "") }

func (tr *traffic) write(p *pod, of *patient) error {
	patch := fmt.Sprintf(`{"patches":[{"op":"replace","path":"/telecom/0/id","value":"T1"},`+
		`{"op":"replace","path":"/telecom/0/value","value":%q}]}`, emailAt(of.version+1))
	began := time.Now()
	err := tr.call(p, of, http.MethodPatch, patch,
		fmt.Sprintf(`If-Match: W/"%d"`, of.version), "Content-Type: application/json-patch+json")
	if err != nil {
		return err
	}
	if took := time.Since(began); took < tr.roundTrip {
		tr.t.Errorf("a write took %v, which is too short to reach another data centre", took)
	}
	tr.writes[p.dc].Add(1)
	return nil
}

func (tr *traffic) update(p *pod, of *patient) error {
	if err := tr.read(p, of); err != nil {
		return err
	}
	return tr.write(p, of)
}

// forAll applies an operation to every patient through one node, and stops at the first error.
func (tr *traffic) forAll(p *pod, operation func(*pod, *patient) error) error {
	for _, of := range tr.patients {
		if err := operation(p, of); err != nil {
			return err
		}
	}
	return nil
}

// during runs fault under load, and returns the errors of the requests that failed. Each patient has a client, which
// uses its own data centre's node if that is ready, and otherwise the next. It never retries a request.
func (tr *traffic) during(fault func()) (failures []error) {
	ctx, stop := context.WithCancel(tr.t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	var mu sync.Mutex
	for home, of := range tr.patients {
		clients.Go(func() {
			for ctx.Err() == nil {
				if p := tr.firstReady(home); p != nil {
					if err := tr.update(p, of); err != nil {
						mu.Lock()
						failures = append(failures, fmt.Errorf("%s: %w", time.Now().Format(time.StampMilli), err))
						mu.Unlock()
					}
				}
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
	tr.awaitWrites(tr.pods...)
	fault()
	stop()
	clients.Wait()
	return failures
}

func (tr *traffic) firstReady(from int) *pod {
	for i := range tr.pods {
		if p := tr.pods[(from+i)%len(tr.pods)]; p.ready() == nil {
			return p
		}
	}
	return nil
}

// awaitWrites waits until each of the nodes has acknowledged twenty more writes.
func (tr *traffic) awaitWrites(pods ...*pod) {
	var before [3]int64
	for dc := range before {
		before[dc] = tr.writes[dc].Load()
	}
	for _, p := range pods {
		p.await(tr.t, p.name+" acknowledges writes", func() error {
			if n := tr.writes[p.dc].Load() - before[p.dc]; n < 20 {
				return fmt.Errorf("only %d so far", n)
			}
			return nil
		})
	}
}
