package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/cluster/background"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/logs"
	"vertebra/cmd/vertebra/machine"
)

func serveCommand(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve --config FILE",
		Short: "Run a production node",
		Long: `Run a production node.

Every flag can also be set as a VERTEBRA_* environment variable (--node-id is VERTEBRA_NODE_ID)
or as a key in the --config file. Flags take precedence over variables, and variables over the
file.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.String(configFlag, "", "YAML configuration file")
	flags.String("node-id", "", "name of this node, unique in the cluster")
	flags.String("dc", "", "name of this node's data centre")
	flags.String("data", "", "data directory")
	flags.String("peer", "127.0.0.1:7080", "address for connections from other nodes")
	flags.String("gossip", "127.0.0.1:7946", "address for gossip")
	flags.String("advertise-peer", "", "address that other nodes use in place of --peer")
	flags.String("advertise-gossip", "", "address that other nodes use in place of --gossip")
	flags.String("advertise-grpc", "", "address advertised to clients that look up shard leaders, in place of --grpc")
	flags.Int("bootstrap-expect", unsetExpect, "number of nodes that bootstrap the cluster; 0 joins an existing one (default 1, or 0 with --join)")
	flags.Lookup("bootstrap-expect").DefValue = "0" // hide the sentinel default from the help text
	flags.StringSlice("join", nil, "gossip addresses of one or more other nodes")
	flags.Int("shards", 6, "number of data shards at bootstrap")
	flags.Int("replicas", 3, "number of voters per shard at bootstrap")
	flags.StringSlice("reading-dc", nil, "data centre that holds only non-voting replicas; repeatable")
	flags.String("certs", "", "directory of certificates for TLS between nodes and to clients")
	flags.String("prescribers-ca", "", "CA file for verifying prescriber certificates (default accept any certificate)")
	flags.String("prescribers-crl", "", "revocation list (CRL) file for prescriber certificates (default none)")
	flags.StringSlice("public-url", nil, "base URL that clients use to reach this node; repeatable")
	flags.String("wan", "", "testing only: file of simulated network delays and partitions")
	flags.String("lab-disk", "", "testing only: file of simulated disk faults")
	addNodeFlags(flags, accessStrict)
	cmd.RunE = withExitStatus(func(cmd *cobra.Command, _ []string) error {
		again := p.settingsReader(flags)
		s, err := p.nodeSettings(flags, false)
		if err != nil {
			return err
		}
		s.readAgain = again
		log := p.nodeLogger(&s)
		return p.runServe(cmd.Context(), s, log)
	})
	return cmd
}

// runServe runs a production node until ctx is done. Problems with files, commands or the clock may be temporary, for
// example after a power cut, so they exit with status 1 and the service manager restarts the node. Status 2 prevents a
// restart and is reserved for errors that need a changed setting.
func (p *program) runServe(ctx context.Context, s settings, log *slog.Logger) (err error) {
	var keys string // stamp of the gossip keys, taken now so that a change during startup is noticed
	if s.Certs != "" {
		if s.certs, err = certs.Open(s.Certs, s.NodeID, time.Now, log); err != nil {
			return &settingError{"certs", err.Error()}
		}
		if err := s.checkClients(); err != nil { // not a usage error: the directory may be partly copied
			return err
		}
		keys = s.certs.GossipStamp()
	}
	if s.prescribers, err = s.openPrescribers(log); err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	go s.certificates().watch(ctx, log)
	if err := machine.DisableCoreDumps(); err != nil {
		log.Warn("cannot disable core dumps; a crash may write keys and patient data to disk", "error", err)
	}
	if err := machine.Check(s.Data, log); err != nil {
		return err
	}
	if s.lab, err = startLab(ctx, s, log); err != nil {
		return usageError(err)
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // before startup, or an early SIGHUP would kill the process
	defer signal.Stop(hangups)
	return p.runNode(ctx, s, log, func(ctx context.Context, up *runningNode, admin *adminServer) error {
		go admin.cluster.reloader.Load().reloadOnSignal(ctx, hangups)
		if s.certs != nil {
			go watchCerts(ctx, s.certs, keys, up.reload, log)
		}
		return nil
	})
}

// openPrescribers loads the prescriber CAs and CRLs. It returns nil if --prescribers-ca is not set.
func (s *settings) openPrescribers(log *slog.Logger) (*certs.Signers, error) {
	switch {
	case s.PrescribersCA == "":
		log.Warn("prescriber certificates are not checked against a CA; set --prescribers-ca")
		return nil, nil
	case s.PrescribersCRL == "":
		log.Warn("prescriber certificates are not checked for revocation; set --prescribers-crl")
	}
	prescribers, err := certs.OpenSigners(s.PrescribersCA, s.PrescribersCRL, log)
	if err != nil {
		return nil, &settingError{"prescribers-ca", err.Error()}
	}
	if overdue := prescribers.Overdue(time.Now()); overdue > 0 {
		log.Warn("the prescriber CRL is out of date; install a newer one", "file", s.PrescribersCRL, "overdue", overdue)
	}
	return prescribers, nil
}

// addNodeFlags adds the flags shared by dev and serve.
func addNodeFlags(flags *pflag.FlagSet, access string) {
	flags.String("http", "127.0.0.1:8080", "address for FHIR over HTTP")
	flags.String("grpc", "127.0.0.1:9090", "address for gRPC")
	flags.String("admin", "127.0.0.1:7070", "address for the admin API, metrics and profiles")
	flags.String(keyFileFlag, "", keyFileUsage)
	flags.String(keyCommandFlag, "", keyCommandUsage)
	flags.Bool("encrypt-existing", false, "encrypt an existing unencrypted data directory in the background")
	other := accessGateway
	if access == accessSandbox {
		other = accessStrict
	}
	flags.String("access", access, "authentication mode: "+access+" or "+other)
	flags.String("link-url", "", "base URL for links in responses (default the first --public-url, or the listening address)")
	flags.Duration("election-timeout", 600*time.Millisecond, "how long a shard waits for an unresponsive leader before electing another")
	flags.Float64("bulk-share", background.DefaultShare, "part of the cores that background work gets while requests arrive")
	flags.Int("copy-rate", 32, "limit in MiB per second for snapshot transfers, backups, splits and backfills together")
	flags.String("memory", "", "memory budget, such as 8GiB (default 90% of the cgroup limit or of the machine's memory)")
	addLeaseFlag(flags, "serve linearizable reads locally, at the cost of writes waiting for every lease holder: "+
		"true, false, or auto (for read-heavy shards in a cluster of several data centres)")
	flags.Bool("audit", true, "record every access in the audit log; disable only for benchmarks")
	flags.Duration("audit-retention", 8*365*24*time.Hour, "how long to keep audit entries")
	flags.Duration("audit-local", 24*time.Hour, "how long a node keeps its local copy of audit entries after replicating them")
	flags.String("otlp", "", "host:port of an OpenTelemetry collector for traces; TLS unless it is on loopback (default no traces)")
	flags.String("log-format", "text", "text or json")
	flags.String("log-level", "info", "debug, info, warn or error")
}

// nodeSettings loads and validates the settings of dev or serve. An invalid setting is a usage error.
func (p *program) nodeSettings(flags *pflag.FlagSet, sandbox bool) (settings, error) {
	s := settings{Sandbox: sandbox}
	unknown, err := mergeSettings(flags, p.environ, &s)
	if errors.As(err, new(*fs.PathError)) {
		return s, err // not a usage error: the disk that holds --config may not be mounted yet
	}
	if err != nil {
		return s, usageError(err)
	}
	s.explicit = map[string]bool{}
	flags.VisitAll(func(flag *pflag.Flag) { s.explicit[flag.Name] = flag.Changed })
	if s.BootstrapExpect == unsetExpect {
		s.BootstrapExpect = 1
		if len(s.Join) > 0 {
			s.BootstrapExpect = 0
		}
	}
	if err := s.validate(); err != nil {
		return s, usageError(err)
	}
	for _, name := range unknown {
		if name == environPrefix+operatorAdmin || name == environPrefix+operatorCerts {
			continue // expected in an operator's shell
		}
		// Omit the value, which may be a secret.
		fmt.Fprintf(p.stderr, "vertebra: warning: %s is not a setting of this command\n", name)
	}
	return s, nil
}

// nodeLogger returns the logger for the nodes in this process. Outside tests, it also captures library logging.
func (p *program) nodeLogger(s *settings) *slog.Logger {
	s.logLevel = new(slog.LevelVar)
	s.setLogLevel()
	log := logs.NewWithLeveler(p.stderr, s.LogFormat, s.logLevel)
	if s.LogFormat == "json" {
		p.reportError = func(err error) { log.Error("exiting after an error", "error", err) }
	}
	if p.log == nil {
		return log // tests share the standard logger, so leave it alone
	}
	p.log.OnResumed(func(missing uint64) {
		log.Warn("dropped log lines because the log output was blocked", "lines", missing)
	})
	logs.RedirectLibraries(log)
	return log
}
