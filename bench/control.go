package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"vertebra/api/client"
	"vertebra/bench/drive"
	"vertebra/bench/outcome"
)

// Control measures a server that does no work, with the client and the timing of the real requests. Its latency is what
// the generator, its machine and HTTP cause without a node. It is safe for concurrent use.
type Control struct {
	client   *client.Client
	recorder *outcome.Recorder
	counter  *outcome.Counter
}

// NewControl reads the output of [ServeControl], and returns a control that uses TLS and HTTP/2 if the given target
// does. It sends none of that target's credentials. The caller must close it.
func NewControl(ctx context.Context, serverOutput io.Reader, like Target) (*Control, error) {
	var addresses controlAddresses
	if err := json.NewDecoder(serverOutput).Decode(&addresses); err != nil {
		return nil, fmt.Errorf("bench: the control server did not start: %w", err)
	}
	target := Target{HTTP: addresses.Plain}
	if like.TLS != nil {
		certificate, err := x509.ParseCertificate(addresses.Certificate)
		if err != nil {
			return nil, err
		}
		target = Target{HTTP: addresses.TLS, HTTP2: like.HTTP2, TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
		target.TLS.RootCAs.AddCert(certificate)
	}
	c, err := client.New(ctx, target.clientConfig())
	if err != nil {
		return nil, err
	}
	recorder := outcome.NewRecorder(time.Now())
	return &Control{c, recorder, recorder.Counter("control", outcome.KindRead, "")}, nil
}

// Run sends requests in an open loop until ctx ends.
func (c *Control) Run(ctx context.Context, rate float64, seed uint64) {
	drive.Offer(ctx, rate, seed, func(_ int, due time.Time) { c.send(ctx, due) })
}

func (c *Control) send(ctx context.Context, due time.Time) {
	_, err := c.client.Do(ctx, client.Request{Path: "/control"})
	switch now := time.Now(); {
	case err == nil:
		c.counter.Success(now, now.Sub(due), 1)
	case ctx.Err() == nil:
		c.counter.Failure(now, faultOf(err), 1)
	}
}

// Take returns the results since its last call.
func (c *Control) Take() outcome.Operation { return c.recorder.End()[0] }

// Close closes the connections.
func (c *Control) Close() { _ = c.client.Close() } // never fails
