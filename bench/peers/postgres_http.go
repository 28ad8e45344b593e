package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"vertebra/lab/launch"
)

// postgresHTTP is what a team might build instead of Vertebra: PostgreSQL behind a [patientHandler], which runs this
// program with handlerFlag. Its CPU time is that of the handler and both database servers.
type postgresHTTP struct {
	postgres
	recordVersions
	// If async is set, the handler responds before its audit entry is on disk. Otherwise the entry is synced on the
	// primary and the standby first.
	async bool
	// pool is the number of the handler's connections.
	pool    int
	handler *launch.Process
	address string
	// security applies between the clients and the handler. The database connections are plain.
	security security
}

// handlerFlag selects the handler's server. The next arguments are its address, certificates and connection string.
const handlerFlag = "serve-handler"

// handlerSchema stores each record as json, which keeps its bytes and needs no conversion, and adds the history and the
// audit log. Like Vertebra's, the log can be searched by patient.
const handlerSchema = `
ALTER TABLE person ALTER body TYPE json, ADD version bigint NOT NULL DEFAULT 1;
CREATE TABLE person_history (nhs text, version bigint, replaced timestamptz, body json, PRIMARY KEY (nhs, version));
CREATE TABLE access_log (at timestamptz NOT NULL, application text, user_id text, role_id text, address text,
	request_id text, operation text, nhs text);
CREATE INDEX access_log_patient ON access_log (nhs, at);`

func (p *postgresHTTP) name() string {
	if p.async {
		return "postgres-http-async"
	}
	return "postgres-http"
}

func (p *postgresHTTP) start(ctx context.Context, dir string, addresses []string) error {
	if err := p.postgres.start(ctx, dir, addresses[1:]); err != nil {
		return err
	}
	conn, err := p.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, handlerSchema); err != nil {
		return err
	}
	p.address = addresses[0]
	p.handler, err = runSelf(ctx, p.security, dir, p.address, handlerFlag, p.address, p.security.dir, p.poolSource())
	return err
}

// poolSource returns the handler's connection string.
func (p *postgresHTTP) poolSource() string {
	source := fmt.Sprintf("%s application_name=handler pool_max_conns=%d", p.source(), p.pool)
	if p.async {
		source += " synchronous_commit=off"
	}
	return source
}

func (p *postgresHTTP) processes() []int {
	return slices.Concat(pidsOf([]*launch.Process{p.handler}), p.postgres.processes())
}

func (p *postgresHTTP) stop() error {
	return errors.Join(stopAll([]*launch.Process{p.handler}), p.postgres.stop())
}

func (p *postgresHTTP) connect(_ context.Context, _ clientKind, n int) ([]client, func(), error) {
	return fhirClients[client](p.security, []string{p.address}, n, false)
}

func (p *postgresHTTP) tracers(_ context.Context, n int, _ through) ([]traceClient, func(), error) {
	return fhirClients[traceClient](p.security, []string{p.address}, n, false)
}

// fillHandler loads the records that Vertebra returns, so that both systems send the same bytes for a patient.
func (c *comparison) fillHandler(ctx context.Context, p *postgresHTTP, from *vertebra) (err error) {
	if c.records == nil {
		if c.records, err = fetchAll(ctx, from, c.data.readURIs()); err != nil {
			return err
		}
	}
	indexes := peopleIndexes
	switch c.settings.Workload {
	case workloadFHIRRead:
		indexes = ""
	case workloadPatch:
		indexes = patchTuning + exactIndexes
	}
	return p.loadPeople(ctx, c.data, indexes, func(i int) []byte { return c.records[i] })
}
