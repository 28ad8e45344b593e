package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"vertebra/lab/launch"
)

// postgresHTTPCentres puts a [patientHandler] in front of each server of a [postgresCentres] that reads locally. Its reads
// and searches then do the same kind of work as Vertebra's: HTTP, a FHIR response and an audit entry.
type postgresHTTPCentres struct {
	postgresCentres
	handlers []*launch.Process
}

// A deployment's addresses begin with those of the servers and of the standbys' relays. Then follow one for each
// handler, and one through which each handler reaches the primary.
const (
	firstHandlerAddress = 2*voters - 1
	firstShipperAddress = firstHandlerAddress + voters
)

// handlerConnections is the size of each handler's pool.
const handlerConnections = 8

func (p *postgresHTTPCentres) describe() (title, configuration string) {
	_, configuration = p.postgresCentres.describe()
	return "PostgreSQL, standbys behind HTTP", configuration + "\n" +
		"Reads and searches pass through a Go handler in each data centre. It queues an audit entry in memory, and sends\n" +
		"the queue to the primary five times a second. It has no permissions or redaction."
}

func (p *postgresHTTPCentres) deploy(ctx context.Context, dir string, addresses []string, l links) error {
	if err := p.postgresCentres.deploy(ctx, dir, addresses, l); err != nil {
		return err
	}
	conn, err := p.cluster.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, handlerSchema); err != nil {
		return err
	}
	for centre := range voters {
		if err := p.startHandler(ctx, filepath.Join(dir, centreName(centre)), centre); err != nil {
			return err
		}
	}
	return nil
}

// startHandler starts a data centre's handler, and the relay that delays its traffic to the primary.
func (p *postgresHTTPCentres) startHandler(ctx context.Context, dir string, centre int) error {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	primary := p.addresses[firstShipperAddress+centre]
	listener, err := net.Listen("tcp", primary)
	if err != nil {
		return err
	}
	origin := func(conn io.Reader) (int, io.Reader, error) { return centre, conn, nil }
	p.relays.serve(listener, p.links, origin, bestCentre, p.addresses[bestCentre])
	address := p.addresses[firstHandlerAddress+centre]
	source := fmt.Sprintf("%s?sslmode=disable&pool_max_conns=%d", postgresURL(p.addresses[centre]), handlerConnections)
	handler, err := runSelf(ctx, security{}, dir, address, standbyHandlerFlag, address, source,
		postgresURL(primary)+"?sslmode=disable&synchronous_commit=off")
	p.handlers = append(p.handlers, handler)
	return err
}

// open returns a client that reads and searches as Vertebra's does, and still writes to the primary directly.
func (p *postgresHTTPCentres) open(ctx context.Context, centre int) (site, error) {
	direct, err := p.postgresCentres.open(ctx, centre)
	if err != nil {
		return site{}, err
	}
	transport := &http.Transport{MaxIdleConnsPerHost: idleConnections, DisableCompression: true}
	fhir := &fhirClient{http: &http.Client{Transport: transport}, address: p.addresses[firstHandlerAddress+centre]}
	return site{read: fhir.read, search: fhir.trace, write: direct.write, close: func() {
		transport.CloseIdleConnections()
		direct.close()
	}}, nil
}

func (p *postgresHTTPCentres) stop() error {
	return errors.Join(stopAll(p.handlers), p.postgresCentres.stop())
}
