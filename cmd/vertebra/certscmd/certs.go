package certscmd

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
	"vertebra/cmd/vertebra/cli"
)

// maxCertified limits the number of nodes and of hosts in one certificate directory.
const maxCertified = 100

// Command returns the certs command.
func Command(p *cli.Program) *cobra.Command {
	return cli.Group("certs", "Manage TLS certificates and gossip keys", certsDevCommand(p), certsRevokeCommand(p), certsKeyCommand(p))
}

func certsDevCommand(p *cli.Program) *cobra.Command {
	var dir string
	var o certs.Options
	var days int
	cmd := cli.Command("dev --out DIR --nodes n1,n2,n3", "Generate a --certs directory with self-signed CAs, for trials", cobra.NoArgs, func(context.Context, []string) error {
		var f cli.SettingErrors
		f.Check(dir != "", "out", "is required")
		f.Check(len(o.Nodes) > 0 && len(o.Nodes) <= maxCertified, "nodes", "%d nodes are not between 1 and %d", len(o.Nodes), maxCertified)
		for i, node := range o.Nodes {
			f.Check(cli.ValidName(node), "nodes", "%q is not a name: lower-case letters, digits and dashes, 63 at most", node)
			f.Check(!slices.Contains(o.Nodes[:i], node), "nodes", "%q is listed twice", node)
			// These names would collide with other generated files.
			reserved := strings.HasSuffix(node, "-server") || strings.HasSuffix(node, "-ca") || strings.HasSuffix(node, "-crl") ||
				slices.Contains([]string{certs.Gateway, certs.Operator, certs.Prescriber}, node)
			f.Check(!reserved, "nodes", "%q is reserved for other files", node)
		}
		f.Check(len(o.Hosts) <= maxCertified, "host", "%d hosts exceed the limit of %d", len(o.Hosts), maxCertified)
		for _, host := range o.Hosts {
			f.Check(host != "" && (net.ParseIP(host) != nil || !strings.ContainsAny(host, ":/ ")), "host", "%q is neither a name nor an address", host)
		}
		f.Check(days >= 1 && days <= 3650, "days", "%d is not between 1 and 3650", days)
		if err := errors.Join(f...); err != nil {
			return cli.UsageError(err)
		}
		o.Validity, o.Now, o.Random = time.Duration(days)*24*time.Hour, time.Now(), rand.Reader
		var err error
		if certs.CanExtend(dir) {
			o.Nodes, err = certs.Extend(dir, o)
		} else {
			err = certs.Make(dir, o)
		}
		if err != nil {
			return fmt.Errorf("certificates: %w", err)
		}
		holders := strings.Join(o.Nodes, ", ")
		fmt.Fprintf(p.Stdout, "vertebra: certificates of %s in %s, valid for %d days\n", holders, dir, days)
		return nil
	})
	cmd.Long = `Generate a --certs directory with self-signed CAs, for trials.

Each node needs nodes-ca.pem, gossip.keys, NODE.pem and NODE.key. To serve clients over TLS, it
also needs NODE-server.pem, NODE-server.key and clients-ca.pem. Clients use gateway.pem and
gateway.key.

--prescribers adds prescribers-ca.pem and prescribers-crl.pem, with which a node accepts the
prescriptions that clients sign with prescriber.pem and prescriber.key. Pharmacies are then told
that those prescriptions are genuine, so never give these files to a cluster with real patients.

--operators adds operators-ca.pem, which enables TLS on a node's admin port, and operator.pem
and operator.key for the admin commands.

To add nodes, run the command again with the same --out and --host. It issues certificates for
the nodes that have none, and changes no existing file. --operators and --prescribers can be added
in the same way. To replace the operator's certificate or the card, revoke it, delete its two files
and repeat its flag: the same CA issues a new one.

Do not copy the CAs' private keys to nodes. In production, use your own CA.`
	flags := cmd.Flags()
	flags.StringVar(&dir, "out", "", "directory to create, or to add nodes to")
	flags.StringSliceVar(&o.Nodes, "nodes", nil, "node names, as in --node-id")
	flags.StringSliceVar(&o.Hosts, "host", nil, "host name or IP address for the server certificates, besides localhost; repeatable")
	flags.BoolVar(&o.Operators, "operators", false, "also generate an operator CA and one operator certificate")
	flags.BoolVar(&o.Prescribers, "prescribers", false,
		"also generate a prescribers' CA, its CRL and one card, for a trial")
	flags.IntVar(&days, "days", 365, "days for which the certificates are valid")
	return cmd
}

func certsRevokeCommand(p *cli.Program) *cobra.Command {
	var dir string
	var clients, operators, prescribers bool
	cmd := cli.Command("revoke NAME...", "Revoke the certificate NAME.pem of a node, client, operator or prescriber", cobra.MinimumNArgs(1), func(_ context.Context, args []string) error {
		authority := "nodes"
		switch {
		case clients:
			authority = "clients"
		case operators:
			authority = "operators"
		case prescribers:
			authority = "prescribers"
		}
		for _, name := range args {
			if !cli.ValidName(name) {
				return cli.UsageError(fmt.Errorf("certs revoke: %q is not a name", name))
			}
		}
		if err := certs.Revoke(dir, authority, args, time.Now(), rand.Reader); err != nil {
			return err
		}
		fmt.Fprintf(p.Stdout, "vertebra: %s revoked: give every node %s-crl.pem\n", strings.Join(args, ", "), authority)
		return nil
	})
	cmd.Long = `Revoke the certificate NAME.pem of a node, client, operator or prescriber.

The command writes nodes-crl.pem, or the CRL that a flag selects, such as clients-crl.pem with
--clients. Install that file in every node's certificate directory with an atomic rename.
Within a second, the node rejects the revoked certificates and closes the connections that use
them.`
	cmd.Flags().StringVar(&dir, "certs", "", "certificate directory that holds the CA's private key")
	cmd.Flags().BoolVar(&clients, "clients", false, "revoke client certificates instead of node certificates")
	cmd.Flags().BoolVar(&operators, "operators", false, "revoke operator certificates instead of node certificates")
	cmd.Flags().BoolVar(&prescribers, "prescribers", false, "revoke prescriber certificates instead of node certificates")
	cmd.MarkFlagsMutuallyExclusive("clients", "operators", "prescribers")
	return cmd
}

func certsKeyCommand(p *cli.Program) *cobra.Command {
	var dir, from string
	// change returns a command that runs do and prints the fingerprints of the resulting keys.
	change := func(use, short string, args cobra.PositionalArgs, do func(args []string) ([][]byte, error)) *cobra.Command {
		return cli.Command(use, short, args, func(_ context.Context, args []string) error {
			keys, err := do(args)
			if err != nil {
				return err
			}
			for i, name := range certs.Fingerprints(keys) {
				use := "read with"
				if i == 0 {
					use = "written with"
				}
				fmt.Fprintf(p.Stdout, "%s  %s\n", name, use)
			}
			return nil
		})
	}
	add := change("add", "Add a new random key, or the key in the --from file", cobra.NoArgs, func([]string) ([][]byte, error) {
		key, err := NewKey(from)
		if err != nil {
			return nil, err
		}
		return certs.AddKey(dir, key)
	})
	add.Flags().StringVar(&from, "from", "", "private file with one base64-encoded key")
	cmd := cli.Group("gossip-key", "Rotate the gossip encryption key without downtime", add,
		change("list", "List the fingerprints of the keys", cobra.NoArgs, func([]string) ([][]byte, error) { return certs.Keys(dir) }),
		change("use KEY", "Make a key the primary key, which encrypts gossip", cobra.ExactArgs(1), func(args []string) ([][]byte, error) { return certs.UseKey(dir, args[0]) }),
		change("remove KEY", "Remove a key other than the primary key", cobra.ExactArgs(1), func(args []string) ([][]byte, error) { return certs.RemoveKey(dir, args[0]) }))
	cmd.Long = `Rotate the gossip encryption key without downtime: add a new key, use it, then remove the old
one.

Complete each step on every node before starting the next. A node reloads the file within a
second and logs the fingerprints of its keys. The keys themselves are never printed.`
	cmd.PersistentFlags().StringVar(&dir, "certs", "", "directory that holds gossip.keys")
	return cmd
}

// NewKey reads a gossip key from the named file, or generates one if the name is empty.
func NewKey(from string) ([]byte, error) {
	if from != "" {
		return certs.ReadKey(from)
	}
	key := make([]byte, 32)
	if _, err := io.ReadFull(rand.Reader, key); err != nil {
		return nil, errors.New("cannot generate a random key")
	}
	return key, nil
}
