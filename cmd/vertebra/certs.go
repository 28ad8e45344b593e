package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/certs"
)

// maxCertified limits the number of nodes and of hosts in one certificate directory.
const maxCertified = 100

func certsCommand(p *program) *cobra.Command {
	return group("certs", "Certificates for TLS between nodes and to clients", certsDevCommand(p), certsRevokeCommand(p), certsKeyCommand(p))
}

func certsDevCommand(p *program) *cobra.Command {
	var dir string
	var o certs.Options
	var days int
	cmd := command("dev --out DIR --nodes n1,n2,n3", "Make a folder for --certs, with authorities of its own", cobra.NoArgs, func(context.Context, []string) error {
		var f faults
		f.check(dir != "", "out", "is required")
		f.check(len(o.Nodes) > 0 && len(o.Nodes) <= maxCertified, "nodes", "%d nodes are not between 1 and %d", len(o.Nodes), maxCertified)
		for i, node := range o.Nodes {
			f.check(validName(node), "nodes", "%q is not a name: lower-case letters, digits and dashes, 63 at most", node)
			f.check(!slices.Contains(o.Nodes[:i], node), "nodes", "%q is there twice", node)
			// These names would collide with other generated files.
			f.check(!strings.HasSuffix(node, "-server") && !strings.HasSuffix(node, "-ca") && node != certs.Gateway && node != certs.Operator, "nodes", "%q is the name of other files", node)
		}
		f.check(len(o.Hosts) <= maxCertified, "host", "%d hosts are over %d", len(o.Hosts), maxCertified)
		for _, host := range o.Hosts {
			f.check(host != "" && (net.ParseIP(host) != nil || !strings.ContainsAny(host, ":/ ")), "host", "%q is neither a name nor an address", host)
		}
		f.check(days >= 1 && days <= 3650, "days", "%d is not between 1 and 3650", days)
		if err := errors.Join(f...); err != nil {
			return misuse(err)
		}
		o.Validity, o.Now, o.Random = time.Duration(days)*24*time.Hour, time.Now(), rand.Reader
		if err := certs.Make(dir, o); err != nil {
			return fmt.Errorf("certificates: %w", err)
		}
		fmt.Fprintf(p.stdout, "vertebra: certificates of %s in %s, valid for %d days\n", strings.Join(o.Nodes, ", "), dir, days)
		return nil
	})
	cmd.Long = `Make a folder for --certs, with authorities of its own.

Each node needs of it nodes-ca.pem, gossip.keys, its own NODE.pem and NODE.key, and for
TLS to clients NODE-server.pem, NODE-server.key and clients-ca.pem. gateway.pem and
gateway.key are a client's. With operators-ca.pem, which --operators makes, its admin port
speaks TLS too; operator.pem and operator.key are for --certs of the operator's commands. Keep the authorities' keys away from nodes, or use an
authority of your own: this one is for trials.`
	flags := cmd.Flags()
	flags.StringVar(&dir, "out", "", "folder to make")
	flags.StringSliceVar(&o.Nodes, "nodes", nil, "names of the nodes, as --node-id says them")
	flags.StringSliceVar(&o.Hosts, "host", nil, "name or address by which clients reach the nodes, beside this machine's; repeatable")
	flags.BoolVar(&o.Operators, "operators", false, "with an authority of operators, and one operator")
	flags.IntVar(&days, "days", 365, "days for which the certificates are valid")
	return cmd
}

func certsRevokeCommand(p *program) *cobra.Command {
	var dir string
	clients, operators := false, false
	cmd := command("revoke NAME...", "Have certificates of the folder count no longer: NAME.pem of a node, or of a client", cobra.MinimumNArgs(1), func(_ context.Context, args []string) error {
		authority := "nodes"
		switch {
		case clients:
			authority = "clients"
		case operators:
			authority = "operators"
		}
		for _, name := range args {
			if !validName(name) {
				return misuse(fmt.Errorf("certs revoke: %q is not a name", name))
			}
		}
		if err := certs.Revoke(dir, authority, args, time.Now(), rand.Reader); err != nil {
			return err
		}
		fmt.Fprintf(p.stdout, "vertebra: %s revoked: give every node %s-crl.pem\n", strings.Join(args, ", "), authority)
		return nil
	})
	cmd.Long = `Have certificates of the folder count no longer: NAME.pem of a node, or of a client.

Writes nodes-crl.pem, or clients-crl.pem with --clients, operators-crl.pem with --operators, which has to be put into the
folder of every node, by renaming. A node takes it within a second, refuses who shows
such a certificate, and cuts the connections that were opened with one.`
	cmd.Flags().StringVar(&dir, "certs", "", "folder with the authority's key")
	cmd.Flags().BoolVar(&clients, "clients", false, "of clients, not of nodes")
	cmd.Flags().BoolVar(&operators, "operators", false, "of operators, not of nodes")
	cmd.MarkFlagsMutuallyExclusive("clients", "operators")
	return cmd
}

func certsKeyCommand(p *program) *cobra.Command {
	var dir, from string
	// change returns a command that runs do and prints the fingerprints of the resulting keys.
	change := func(use, short string, args cobra.PositionalArgs, do func(args []string) ([][]byte, error)) *cobra.Command {
		return command(use, short, args, func(_ context.Context, args []string) error {
			keys, err := do(args)
			if err != nil {
				return err
			}
			for i, name := range certs.Fingerprints(keys) {
				use := "read with"
				if i == 0 {
					use = "written with"
				}
				fmt.Fprintf(p.stdout, "%s  %s\n", name, use)
			}
			return nil
		})
	}
	add := change("add", "Add a key: a new one, or with --from the one of a file", cobra.NoArgs, func([]string) ([][]byte, error) {
		key, err := newKey(from)
		if err != nil {
			return nil, err
		}
		return certs.AddKey(dir, key)
	})
	add.Flags().StringVar(&from, "from", "", "file with one key in base64, its owner's alone")
	cmd := group("gossip-key", "Change the key of gossip without a pause: add a key on every node, use it, remove the old one", add,
		change("list", "Show which keys there are", cobra.NoArgs, func([]string) ([][]byte, error) { return certs.Keys(dir) }),
		change("use KEY", "Have a key written with", cobra.ExactArgs(1), func(args []string) ([][]byte, error) { return certs.UseKey(dir, args[0]) }),
		change("remove KEY", "Remove a key that nothing is written with", cobra.ExactArgs(1), func(args []string) ([][]byte, error) { return certs.RemoveKey(dir, args[0]) }))
	cmd.Long = `Change the key of gossip without a pause: add a key on every node, use it, remove the old one.

Each step has to be done in the folders of all nodes before the next one begins. A node
takes the file within a second and logs the keys that it has. Keys are never shown: they
are named by the start of their hash.`
	cmd.PersistentFlags().StringVar(&dir, "certs", "", "folder with gossip.keys")
	return cmd
}

// newKey reads a gossip key from the named file, or generates one if the name is empty.
func newKey(from string) ([]byte, error) {
	if from != "" {
		return certs.ReadKey(from)
	}
	key := make([]byte, 32)
	if _, err := io.ReadFull(rand.Reader, key); err != nil {
		return nil, errors.New("no randomness for a key")
	}
	return key, nil
}
