package faults

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"vertebra/api/client"
)

func (l *Lab) certsPath() string { return filepath.Join(l.Dir, "certs") }

// ClientsCA returns the file with which the clients of a secure cluster verify its nodes.
func (l *Lab) ClientsCA() string { return filepath.Join(l.Dir, "clients-ca.pem") }

// issueCertificates creates the nodes' certificates, and sets Node.TLS.
func (l *Lab) issueCertificates(ctx context.Context) error {
	arguments := []string{"certs", "dev", "--out", l.certsPath(), "--host", "127.0.0.1"}
	for _, n := range l.Nodes {
		arguments = append(arguments, "--nodes", n.ID)
	}
	out, err := exec.CommandContext(ctx, l.Config.Binary, arguments...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("faults: issuing certificates: %w: %s", err, out)
	}
	// Nodes that have this file would require certificates from their clients.
	if err := os.Rename(filepath.Join(l.certsPath(), "clients-ca.pem"), l.ClientsCA()); err != nil {
		return err
	}
	config, err := client.LoadTLS(l.ClientsCA(), "", "")
	for _, n := range l.Nodes {
		n.TLS = config
	}
	return err
}
