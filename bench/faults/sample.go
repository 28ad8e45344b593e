package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"vertebra/api/framework/access"
	bulk "vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
)

// maxLineBytes is the loader's limit on the length of a line.
const maxLineBytes = 512 << 10

// Load bulk-loads patients and their records through the node. progress may be nil.
func (n *Node) Load(ctx context.Context, lines io.Reader, progress func(bulk.Summary)) (bulk.Summary, error) {
	transport := insecure.NewCredentials()
	caller := metadata.Pairs("nhsd-access-mode", "application-restricted", "nhsd-application-id", "bench", "nhsd-scopes", access.LoadScope)
	if n.TLS != nil {
		transport, caller = credentials.NewTLS(n.TLS), metadata.Pairs("authorization", "Bearer "+n.LoadToken)
	}
	conn, err := grpc.NewClient("passthrough:///"+n.GRPC, grpc.WithTransportCredentials(transport))
	if err != nil {
		return bulk.Summary{}, err
	}
	defer conn.Close()
	ctx = metadata.NewOutgoingContext(ctx, caller)
	return bulk.Run(ctx, vertebrav1.NewLocatorClient(conn), lines, bulk.Options{OnProgress: progress})
}

// sampled is a patient drawn from a file.
type sampled struct {
	number string
	query  url.Values
}

// SampleFile draws a uniform sample of the unrestricted patients in a file. Writes to restricted patients would
// correctly fail with 403.
func SampleFile(path string, count int, dice *rand.Rand) (drawn []sampled, err error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close() // read only
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, maxLineBytes)
	seen := 0
	for lines.Scan() {
		if gjson.GetBytes(lines.Bytes(), "meta.security.0.code").Str != "U" {
			continue
		}
		at := dice.IntN(seen + 1)
		if seen < count {
			drawn = append(drawn, sampledFrom(lines.Bytes()))
		} else if at < count {
			drawn[at] = sampledFrom(lines.Bytes())
		}
		seen++
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("faults: people: %w", err)
	}
	if len(drawn) == 0 {
		return nil, fmt.Errorf("faults: people: %w", io.ErrUnexpectedEOF)
	}
	return drawn, nil
}

func sampledFrom(line []byte) sampled {
	get := func(path string) string { return gjson.GetBytes(line, path).String() }
	return sampled{number: get("id"), query: url.Values{
		"family": {get("name.0.family")}, "given": {get("name.0.given.0")}, "gender": {get("gender")}, "birthdate": {get("birthDate")}}}
}

// UsePatients makes the clients use loaded patients. It skips those that cannot be read or found by a search.
func (t *Traffic) UsePatients(ctx context.Context, l *Lab, drawn []sampled) error {
	t.Queries = map[*Subject]url.Values{}
	through := NewClient(RequestTimeout)
	defer through.Close()
	for i, d := range drawn {
		s := &Subject{Number: d.number}
		a, err := through.SendTo(ctx, l.Nodes[0], ReadRequest(s))
		if err != nil {
			return err
		}
		if s.nameID = gjson.GetBytes(a.Body, "name.0.id").String(); a.Status != http.StatusOK || s.nameID == "" {
			continue
		}
		s.known = State{Version: a.Version()}
		if i%2 == 0 {
			t.written = append(t.written, s)
			continue
		}
		found, err := through.SendTo(ctx, l.Nodes[0], TraceRequest(d.query))
		if err != nil {
			return err
		}
		if _, there := call.FindResource(found.Body, s.Number); there {
			t.Searched = append(t.Searched, s)
			t.Queries[s] = d.query
		}
	}
	if len(t.written) < steadyWriters || len(t.Searched) == 0 {
		return errors.New("faults: too few of the sampled patients can be read and found")
	}
	return nil
}
