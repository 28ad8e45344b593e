package clustercmd

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"

	"github.com/spf13/cobra"

	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
)

// ReadyCommand returns the command that asks one node whether it is ready.
func ReadyCommand(p *cli.Program) *cobra.Command {
	var address, certsDir string
	run := func(ctx context.Context, _ []string) error {
		client, err := dialOneNode(p.Environ, address, certsDir)
		if err != nil {
			return err
		}
		defer client.Close()
		if err := client.Ready(ctx); err != nil {
			return err
		}
		_, err = fmt.Fprintln(p.Stdout, "ready")
		return err
	}
	cmd := cli.Command("ready", "Check that one node is ready for requests", cobra.NoArgs, run)
	cmd.Long = `Check that one node is ready for requests, as /readyz does. This is the health check of the image.

The exit status is 0 if the node is ready, and 1 if it is not or does not respond. Without --admin,
the command asks the node that has the same environment: at VERTEBRA_MONITOR, VERTEBRA_ADMIN or
127.0.0.1:7070, in that order.`
	cmd.Flags().StringVar(&address, "admin", "", "address of the node's admin port or monitor port")
	cmd.Flags().StringVar(&certsDir, "certs", "",
		"directory with clients-ca.pem, operator.pem and operator.key, for connecting over TLS; also VERTEBRA_OPERATOR_CERTS")
	return cmd
}

// dialOneNode returns a client for the node at address, or else for the node that environ configures. It ignores
// VERTEBRA_OPERATOR_ADMIN, because the response of another node would hide a failure of this one.
func dialOneNode(environ []string, address, certsDir string) (*adminapi.Client, error) {
	monitor := adminapi.Variable(environ, "MONITOR")
	address = cmp.Or(address, monitor, adminapi.Variable(environ, "ADMIN"), "127.0.0.1:7070")
	if err := cli.CheckAddress(address); err != nil {
		return nil, cli.UsageError(&cli.SettingError{Name: "admin", Reason: err.Error()})
	}
	certsDir = cmp.Or(certsDir, adminapi.Variable(environ, adminapi.OperatorCerts))
	var config *tls.Config
	if certsDir != "" && address != monitor { // the monitor port never uses TLS
		var err error
		config, err = certs.Client(certsDir, certs.Operator)
		if err != nil {
			return nil, cli.UsageError(&cli.SettingError{Name: "certs", Reason: err.Error()})
		}
	}
	return adminapi.NewClient([]string{address}, "", config), nil
}
