package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"vertebra/bench/people"
	"vertebra/lab/freeport"
)

// TestMain lets the test binary act as the servers that runSelf starts.
func TestMain(m *testing.M) {
	serve(os.Args[1:])
	os.Exit(m.Run())
}

// startSystem starts a system for one test, which it skips if the system is not installed.
func startSystem(t *testing.T, s system) {
	t.Helper()
	row, err := freeport.Reserve(3)
	if err != nil {
		t.Fatal(err)
	}
	// Under root, PostgreSQL runs as another user, who may be unable to enter TMPDIR.
	parent, err := os.MkdirTemp("/tmp", "vertebra-peers")
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(parent, "system")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(s.stop(), row.Close(), os.RemoveAll(parent)); err != nil {
			t.Error(err)
		}
	})
	if err := s.start(t.Context(), dir, row.Addresses()); errors.Is(err, errMissing) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
}

// stubVertebra returns a system whose response to each request is a function of its URI.
func stubVertebra(t *testing.T, body func(uri string) []byte) *vertebra {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { respond(w, body(r.RequestURI)) }))
	t.Cleanup(server.Close)
	return &vertebra{http: []string{server.Listener.Addr().String()}}
}

func TestFloorReplaysEverySearchOfItsClients(t *testing.T) {
	s, err := parse(strings.Fields("--peers floor --workload trace --shapes trace-typo --clients 1"))
	if err != nil {
		t.Fatal(err)
	}
	s.shape, s.through = s.shapes[0], throughAPI
	c, f := &comparison{settings: s, data: newData(200, people.New(1))}, &floor{}
	startSystem(t, f)
	if err := c.fill(t.Context(), f, stubVertebra(t, func(uri string) []byte { return []byte(uri) })); err != nil {
		t.Fatal(err)
	}
	askers, closeAll, err := c.askers(t.Context(), f)
	if err != nil {
		t.Fatal(err)
	}
	defer closeAll()
	for rng, i := rand.New(rand.NewPCG(7, 7)), 0; i < 200; i++ {
		if err := askers[0](t.Context(), rng); err != nil {
			t.Fatal(err)
		}
	}
	client := &fhirClient{http: http.DefaultClient, address: f.address}
	_, query, _ := c.replayedSearch(s.shape, 5)
	if body, err := client.get(t.Context(), searchURI(query)); string(body) != searchURI(query) || err != nil {
		t.Errorf("body %q, error %v", body, err)
	}
	if _, err := client.read(t.Context(), "9000000009"); err == nil {
		t.Error("a request without a stored response succeeded")
	}
}

func TestPostgres(t *testing.T) {
	p, c := &postgresHTTP{pool: 2}, &comparison{data: newData(200, people.New(1))}
	d := c.data
	startSystem(t, p)
	record := func(uri string) []byte { return d.value(slices.Index(d.readURIs(), uri), 7) }
	if err := c.fill(t.Context(), p, stubVertebra(t, record)); err != nil {
		t.Fatal(err)
	}
	conn, err := p.dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	client := &fhirClient{http: http.DefaultClient, address: p.address}
	// wantLogged empties the audit log, and checks the patients of its entries.
	wantLogged := func(t *testing.T, want ...string) {
		t.Helper()
		rows, _ := conn.Query(t.Context(), `DELETE FROM access_log WHERE user_id = '555254239107' RETURNING coalesce(nhs, '')`)
		got, err := pgx.CollectRows(rows, pgx.RowTo[string])
		slices.Sort(got)
		if err != nil || !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Errorf("logged %q, want %q; error %v", got, want, err)
		}
	}

	t.Run("a read returns the same bytes", func(t *testing.T) {
		if body, err := client.read(t.Context(), d.keys[3]); !bytes.Equal(body, d.value(3, 7)) || err != nil {
			t.Errorf("body %s, error %v", body, err)
		}
		if _, err := client.read(t.Context(), "1"); err == nil || err.Error() != "404 Not Found" {
			t.Errorf("an unknown patient: error %v", err)
		}
		wantLogged(t, d.keys[3], "1")
	})
	t.Run("a search logs the patients that it returns", func(t *testing.T) {
		shapes, _ := traceShapes([]string{"trace-exact", "trace-year", "trace-wildcard", "trace-typo"})
		for _, s := range shapes {
			number, query, _ := d.draw(s, rand.New(rand.NewPCG(1, 1)))
			found, err := client.trace(t.Context(), query)
			if err != nil || !slices.Contains(found, number) {
				t.Errorf("%s found %q, want %s; error %v", s.name, found, number, err)
			}
			wantLogged(t, found...)
		}
		if _, err := client.trace(t.Context(), url.Values{"family": {"*"}}); !errors.Is(err, errTooMany) {
			t.Errorf("a search for everyone: error %v", err)
		}
		wantLogged(t, "")
		for _, family := range []string{"nobody", d.persons[0].Family, "b*"} {
			if body, err := client.get(t.Context(), searchURI(url.Values{"family": {family}})); err != nil || !json.Valid(body) {
				t.Errorf("body %s, error %v", body, err)
			}
		}
		if _, err := client.trace(t.Context(), url.Values{"birthdate": {"e"}}); err == nil || err.Error() != "400 Bad Request" {
			t.Errorf("an invalid date: error %v", err)
		}
	})
	t.Run("a deferred log has the same entries, once they are shipped", func(t *testing.T) {
		pool, err := pgxpool.New(t.Context(), p.poolSource())
		if err != nil {
			t.Fatal(err)
		}
		defer pool.Close()
		log := new(deferredLog)
		server := httptest.NewServer(patientHandler{pool: pool, deferred: log}.routes())
		defer server.Close()
		deferring := &fhirClient{http: server.Client(), address: server.Listener.Addr().String()}
		if _, err := conn.Exec(t.Context(), `TRUNCATE access_log`); err != nil {
			t.Fatal(err)
		}
		if body, err := deferring.read(t.Context(), d.keys[3]); !bytes.Equal(body, d.value(3, 7)) || err != nil {
			t.Errorf("body %s, error %v", body, err)
		}
		found, err := deferring.trace(t.Context(), url.Values{"family": {d.persons[5].Family}})
		if err != nil || !slices.Contains(found, d.keys[5]) {
			t.Errorf("found %q, want %s; error %v", found, d.keys[5], err)
		}
		if _, err := deferring.trace(t.Context(), url.Values{"family": {"*"}}); !errors.Is(err, errTooMany) {
			t.Errorf("a search for everyone: error %v", err)
		}
		wantLogged(t)
		for range 2 { // no entry may be stored twice
			if err := log.ship(t.Context(), pool); err != nil {
				t.Fatal(err)
			}
		}
		wantLogged(t, append(found, d.keys[3], "")...)
	})
	t.Run("no record is returned if the commit fails", func(t *testing.T) {
		_, err := conn.Exec(t.Context(), `TRUNCATE access_log; ALTER TABLE access_log ADD UNIQUE (nhs) INITIALLY DEFERRED`)
		if _, first := client.read(t.Context(), d.keys[0]); err != nil || first != nil {
			t.Fatal(err, first)
		}
		if _, err := client.read(t.Context(), d.keys[0]); err == nil || err.Error() != "503 Service Unavailable" {
			t.Errorf("error %v", err)
		}
	})
	t.Run("the CPU time covers the handler and its connections", func(t *testing.T) {
		rows, _ := conn.Query(t.Context(), `SELECT pid FROM pg_stat_activity WHERE application_name = 'handler'`)
		pids, err := pgx.CollectRows(rows, pgx.RowTo[int])
		if err != nil || len(pids) != p.pool {
			t.Errorf("the pool has the backends %v, error %v", pids, err)
		}
		for _, pid := range append(pids, p.handler.PID()) {
			if !slices.Contains(p.processes(), pid) {
				t.Errorf("process %d is not counted", pid)
			}
		}
	})
	t.Run("only the async handler does not wait for the disks", func(t *testing.T) {
		defer func() { p.async = false }()
		for async, want := range map[bool]string{false: "on", true: "off"} {
			p.async = async
			pool, err := pgxpool.New(t.Context(), p.poolSource())
			if err != nil {
				t.Fatal(err)
			}
			var got string
			if err := pool.QueryRow(t.Context(), `SHOW synchronous_commit`).Scan(&got); err != nil || got != want {
				t.Errorf("%s has synchronous_commit %q, error %v", p.name(), got, err)
			}
			pool.Close()
		}
	})
	t.Run("a pipeline writes and reads", func(t *testing.T) {
		pipeline := postgresClient{conn}.pipeline
		reads := []*operation{{key: "a"}, {key: "b"}}
		writes := []*operation{{key: "a", write: true, value: []byte("1")}, {key: "b", write: true, value: []byte("2")}}
		err := errors.Join(pipeline(t.Context(), writes), pipeline(t.Context(), reads))
		if err != nil || string(reads[0].value) != "1" || string(reads[1].value) != "2" {
			t.Errorf("read %q and %q, error %v", reads[0].value, reads[1].value, err)
		}
		if err := pipeline(t.Context(), []*operation{{key: "c"}}); !errors.Is(err, pgx.ErrNoRows) {
			t.Errorf("a missing key: error %v", err)
		}
	})
}

func TestHTTPPeersNeedAnHTTPWorkload(t *testing.T) {
	for arguments, valid := range map[string]bool{
		"--workload fhir-read": true, "--workload trace": true,
		"--workload write": false, "--workload trace --through index": false, "--workload fhir-read --client stream": false,
	} {
		if _, err := parse(strings.Fields("--peers postgres-http,floor " + arguments)); (err == nil) != valid {
			t.Errorf("%s: error %v", arguments, err)
		}
	}
}

func TestRunningClusterOffersOnlyFHIRReads(t *testing.T) {
	for arguments, valid := range map[string]bool{
		"--node a:1=7": true, "": false, "--node a:1": false, "--node a:1=7 --peers etcd": false,
		"--node a:1=7 --workload trace": false,
	} {
		_, err := parse(strings.Fields("--running dir --workload fhir-read --peers postgres-http-async " + arguments))
		if (err == nil) != valid {
			t.Errorf("%s: error %v", arguments, err)
		}
	}
}

func TestOnlyTheFirstTurnHasTheLongWarmUp(t *testing.T) {
	for arguments, want := range map[string][2]time.Duration{
		"":                               {time.Second, time.Second},
		"--first-warm-up 12s":            {12 * time.Second, time.Second},
		"--first-warm-up 2s --warm-up 5": {5 * time.Second, 5 * time.Second},
	} {
		s, err := parse(strings.Fields(arguments))
		if err != nil {
			t.Fatal(err)
		}
		if got := [2]time.Duration{s.warmUp(0), s.warmUp(1)}; got != want {
			t.Errorf("%q: the warm-ups last %v, want %v", arguments, got, want)
		}
	}
}
