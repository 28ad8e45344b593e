package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	apiclient "vertebra/api/client"
	"vertebra/bench/profile"
)

// runningCluster is the cluster of bench/centres, which that script starts and stops. It offers only FHIR reads.
type runningCluster struct {
	// dir holds its certificates and its profile.
	dir       string
	addresses []string
	pids      []int

	security security
	profile  *profile.Profile
}

// addNode parses ADDRESS=PID.
func (r *runningCluster) addNode(node string) error {
	address, process, _ := strings.Cut(node, "=")
	pid, err := strconv.Atoi(process)
	if err != nil {
		return fmt.Errorf("%q is not ADDRESS=PID", node)
	}
	r.addresses = append(r.addresses, address)
	r.pids = append(r.pids, pid)
	return nil
}

// signIn reads the cluster's files and gets tokens. The caller must close security.sessions.
func (r *runningCluster) signIn(ctx context.Context) error {
	text, err := os.ReadFile(filepath.Join(r.dir, "profile.json"))
	if err != nil {
		return err
	}
	if r.profile, err = profile.Parse(text); err != nil {
		return err
	}
	if r.security, err = loadSecurity(filepath.Join(r.dir, "certs"), r.addresses[0]); err != nil {
		return err
	}
	config := apiclient.Config{Endpoints: []string{r.security.url(r.addresses[0])}, TLS: r.security.client, DisableDiscovery: true}
	r.security.sessions, err = r.profile.SignIn(ctx, config)
	return err
}

// population returns the cluster's live patients, and their records as they were imported.
func (r *runningCluster) population() (d data, records [][]byte) {
	generator := r.profile.Generator()
	for i := range r.profile.Patients() {
		if person := generator.Person(i); person.Live {
			records = append(records, person.Resource)
			d.add(person)
		}
	}
	return d, records
}

func (r *runningCluster) name() string                                  { return "vertebra" }
func (r *runningCluster) start(context.Context, string, []string) error { return nil }
func (r *runningCluster) processes() []int                              { return r.pids }
func (r *runningCluster) stop() error                                   { return nil }

func (r *runningCluster) connect(_ context.Context, _ clientKind, n int) ([]client, func(), error) {
	return fhirClients[client](r.security, r.addresses, n, false)
}
