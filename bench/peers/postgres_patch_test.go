package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"

	"vertebra/bench/people"
)

// hookedReader calls before at each read.
type hookedReader struct {
	*strings.Reader
	before func()
}

func (r hookedReader) Read(p []byte) (int, error) {
	r.before()
	return r.Reader.Read(p)
}

func TestPostgresPatch(t *testing.T) {
	ctx, d, p := t.Context(), newData(100, people.New(1)), &postgresHTTP{pool: 2}
	c := &comparison{data: d, settings: settings{Workload: workloadPatch, Clients: len(d.keys)}}
	for i := range d.keys {
		c.records = append(c.records, d.value(i, 1))
	}
	startSystem(t, p)
	if err := c.fill(ctx, p, nil); err != nil {
		t.Fatal(err)
	}
	pool, err := pgxpool.New(ctx, p.poolSource())
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	expect := func(t *testing.T, want, query string, arguments ...any) {
		t.Helper()
		var got string
		if err := pool.QueryRow(ctx, "SELECT ("+query+")::text", arguments...).Scan(&got); err != nil || got != want {
			t.Errorf("%s: got %q, want %q; error %v", query, got, want, err)
		}
	}
	exec := func(t *testing.T, statement string, arguments ...any) {
		t.Helper()
		if _, err := pool.Exec(ctx, statement, arguments...); err != nil {
			t.Fatal(err)
		}
	}
	// patch calls meanwhile between the handler's read and its write.
	patch := func(t *testing.T, want int, number, etag, operations string, meanwhile func()) {
		t.Helper()
		body := hookedReader{strings.NewReader(`{"patches":[` + operations + `]}`), meanwhile}
		req, resp := httptest.NewRequest(http.MethodPatch, readURI(number), body), httptest.NewRecorder()
		req.SetPathValue("number", number)
		req.Header.Set("If-Match", etag)
		patientHandler{pool: pool}.patch(resp, req)
		if resp.Code != want {
			t.Errorf("%s with %s: status %d, want %d: %s", operations, etag, resp.Code, want, resp.Body)
		}
	}
	nothing := func() {}
	const first, rename = `W/"1"`, `{"op":"replace","path":"/name/0/family","value":"Zzyzx"}`
	expectUntouched := func(t *testing.T, i int) {
		t.Helper()
		expect(t, string(c.records[i]), `SELECT body FROM person WHERE nhs = $1`, d.keys[i])
		expect(t, "0", `SELECT count(*) FROM person_history FULL JOIN access_log USING (nhs) WHERE nhs = $1`, d.keys[i])
	}

	t.Run("the workload is applied, kept and logged in one synchronous transaction", func(t *testing.T) {
		for range 2 { // turns
			askers, closeAll, err := c.askers(ctx, p)
			if err != nil {
				t.Fatal(err)
			}
			if err := askers[0](ctx, rand.New(rand.NewPCG(1, 1))); err != nil {
				t.Error(err)
			}
			closeAll()
		}
		const state = `SELECT (version, body#>>'{meta,versionId}', body#>>'{extension,0,valueAddress,city}') FROM `
		expect(t, "(3,3,Leeds)", state+`person WHERE nhs = $1`, d.keys[0])
		expect(t, "(2,2,Derby)", state+`person_history WHERE version = 2`)
		expect(t, string(c.records[0]), `SELECT body FROM person_history WHERE version = 1`)
		expect(t, "2", `SELECT count(DISTINCT request_id) FROM access_log
			WHERE nhs = $1 AND application = 'peers' AND operation = 'patch'`, d.keys[0])
		expect(t, "1", `SELECT count(*) FROM person p, person_history h, access_log a
			WHERE p.xmin = h.xmin AND p.xmin = a.xmin`)
		expect(t, "(sync,on,on)", `SELECT (sync_state, current_setting('synchronous_commit'), current_setting('fsync'))
			FROM pg_stat_replication`)
	})
	t.Run("those updates added no index entry", func(t *testing.T) {
		exec(t, `CREATE EXTENSION pageinspect`)
		expect(t, fmt.Sprint(len(d.keys)), `SELECT count(*) FROM bt_page_items('person_family_birth', 1)`)
	})
	t.Run("a search finds the new values", func(t *testing.T) {
		operations := rename
		for path, value := range map[string]string{
			"name/0/given/0": "Quill", "gender": "other", "birthDate": "1901-02-03", "address/0/postalCode": "ZZ1 1ZZ",
		} {
			operations += fmt.Sprintf(`,{"op":"replace","path":"/%s","value":%q}`, path, value)
		}
		patch(t, http.StatusOK, d.keys[1], first, operations, nothing)
		found, err := (&fhirClient{http: http.DefaultClient, address: p.address}).trace(ctx, url.Values{
			"family": {"Zzyzx"}, "given": {"Quill"}, "gender": {"other"}, "birthdate": {"eq1901-02-03"},
			"address-postalcode": {"ZZ1 1ZZ"},
		})
		if err != nil || !slices.Equal(found, d.keys[1:2]) {
			t.Errorf("found %q, error %v", found, err)
		}
		expect(t, fmt.Sprint(len(d.keys)+1), `SELECT count(*) FROM bt_page_items('person_family_birth', 1)`)
	})
	t.Run("a rejected request changes nothing", func(t *testing.T) {
		patch(t, http.StatusNotFound, "1", first, rename, nothing)
		patch(t, http.StatusConflict, d.keys[2], "", rename, nothing)
		patch(t, http.StatusConflict, d.keys[2], `W/"2"`, rename, nothing)
		for _, invalid := range []string{
			`{`, `{"op":"add","path":"/gender"}`, `{"op":"move","path":"/gender","value":1}`,
			`{"op":"remove","path":"/meta"}`, `{"op":"remove","path":"x"}`, `{"op":"test","path":"/id","value":"1"}`,
		} {
			patch(t, http.StatusBadRequest, d.keys[2], first, rename+","+invalid, nothing)
		}
		overtake := func() { exec(t, `UPDATE person SET version = 2 WHERE nhs = $1`, d.keys[2]) }
		patch(t, http.StatusConflict, d.keys[2], first, rename, overtake)
		expectUntouched(t, 2)
	})
	t.Run("nothing changes if the access cannot be logged", func(t *testing.T) {
		exec(t, `ALTER TABLE access_log ADD CHECK (false) NOT VALID`)
		patch(t, http.StatusServiceUnavailable, d.keys[3], first, rename, nothing)
		expectUntouched(t, 3)
	})
}

func TestPatchNeedsTheSynchronousHandler(t *testing.T) {
	for peer, valid := range map[string]bool{"postgres-http": true, "postgres-http-async": false, "floor": false} {
		if _, err := parse([]string{"--workload", "patch", "--peers", peer}); (err == nil) != valid {
			t.Errorf("%s: error %v", peer, err)
		}
	}
}
