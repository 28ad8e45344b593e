package servecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"vertebra/api/framework/pemfile"
	"vertebra/cluster/background"
	"vertebra/cluster/slowlog"
	"vertebra/cmd/vertebra/adminapi"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/logs"
	"vertebra/cmd/vertebra/machine"
	"vertebra/cmd/vertebra/node"
)

// ServeCommand returns the serve command.
func ServeCommand(p *node.Runner) *cobra.Command {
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
	flags.String(cli.ConfigFlag, "", "YAML configuration file")
	flags.String("node-id", "", "name of this node, unique in the cluster")
	flags.String("dc", "", "name of this node's data centre")
	flags.String("data", "", "data directory")
	flags.String("peer", "127.0.0.1:7080", "address for connections from other nodes")
	flags.String("gossip", "127.0.0.1:7946", "address for gossip")
	flags.String("advertise-peer", "", "address that other nodes use in place of --peer")
	flags.String("advertise-gossip", "", "address that other nodes use in place of --gossip")
	flags.String("advertise-grpc", "", "address advertised to clients that look up shard leaders, in place of --grpc")
	flags.String("monitor", "", "address for /livez, /readyz and /metrics without TLS or authentication (default none)")
	flags.Duration("drain-period", 0, "how long to keep serving after SIGTERM while reporting unready, for load balancers")
	flags.Duration("stop-wait", 0, "how long to keep running after SIGTERM while a shard needs this node for its majority")
	flags.Int("cores", 0, "number of cores by which threads, background work and concurrent searches are limited (default the cgroup's CPU limit, or the machine's cores)")
	flags.Int("bootstrap-expect", node.UnsetExpect, "number of nodes that bootstrap the cluster; 0 joins an existing one (default 1, or 0 with --join)")
	flags.Lookup("bootstrap-expect").DefValue = "0" // hide the sentinel default from the help text
	flags.StringSlice("join", nil, "gossip addresses of one or more other nodes")
	flags.Int("shards", 6, "number of data shards at bootstrap")
	flags.Int("replicas", 3, "number of voters per shard at bootstrap")
	flags.StringSlice("reading-dc", nil, "data centre that holds only non-voting replicas; repeatable")
	flags.String("certs", "", "directory of certificates for TLS between nodes and to clients")
	flags.String("prescribers-ca", "", "CA file for prescriber certificates, without which new prescriptions are rejected "+
		"(default prescribers-ca.pem in --certs)")
	flags.String("proxy-ca", "", "CA file for verifying the providers that the retrieval proxy calls (default the system's CAs)")
	flags.String("proxy-cert", "", "client certificate file that the retrieval proxy presents to providers (default none)")
	flags.String("proxy-key", "", "private key file of --proxy-cert")
	flags.String("prescribers-crl", "", "file with a revocation list (CRL) for each CA of --prescribers-ca "+
		"(default prescribers-crl.pem in --certs)")
	flags.StringSlice("public-url", nil, "base URL that clients use to reach this node; repeatable")
	flags.StringSlice("trusted-balancer", nil,
		"IP address or network of a load balancer whose X-Forwarded-For names the client in the audit log; repeatable")
	flags.StringSlice("clock-server", nil,
		"host:port of an NTP server in this data centre, by which a virtual machine reads locally; repeatable")
	flags.Bool("clocks-count-pauses", false,
		"state that this virtual machine's clocks keep running while it is paused or migrated, so that reads may rely on them")
	flags.String("wan", "", "testing only: file of simulated network delays and partitions")
	flags.String("lab-disk", "", "testing only: file of simulated disk faults")
	flags.Bool("lab-history", false, "testing only: accept invented accesses in the audit log")
	addNodeFlags(flags, node.AccessStrict)
	cmd.RunE = cli.WithExitStatus(func(cmd *cobra.Command, _ []string) error {
		again := SettingsReader(p, flags)
		s, err := NodeSettings(p, flags, false)
		if err != nil {
			return err
		}
		s.ReadAgain = again
		log := nodeLogger(p, &s)
		s.Systemd = node.NewSystemd(p.Environ, log)
		return runServe(cmd.Context(), p, s, log)
	})
	return cmd
}

// runServe runs a production node until ctx is done. Problems with files, commands or the clock may be temporary, for
// example after a power cut, so they exit with status 1 and the service manager restarts the node. Status 2 prevents a
// restart and is reserved for errors that need a changed setting.
func runServe(ctx context.Context, p *node.Runner, s node.Settings, log *slog.Logger) (err error) {
	var keys string // stamp of the gossip keys, taken now so that a change during startup is noticed
	if s.Certs != "" {
		if s.CertDirectory, err = certs.Open(s.Certs, s.NodeID, time.Now, log); err != nil {
			return &cli.SettingError{Name: "certs", Reason: err.Error()}
		}
		if err := s.CheckClients(); err != nil { // not a usage error: the directory may be partly copied
			return err
		}
		keys = s.CertDirectory.GossipStamp()
	}
	if file := os.Getenv("SSL_CERT_FILE"); file != "" { // crypto/x509 reads it
		if err := pemfile.CheckPlain(file); err != nil {
			log.Warn("some CAs in SSL_CERT_FILE are ignored", "error", err)
		}
	}
	if s.Proxy, err = certs.OpenProxy(s.ProxyCA, s.ProxyCert, s.ProxyKey, log); err != nil {
		return fmt.Errorf("certificates of the retrieval proxy: %w", err)
	}
	if s.Prescribers, err = s.OpenPrescribers(log); err != nil {
		return err
	}
	if s.CRLNumbers, err = certs.OpenCRLNumbers(s.Data, s.CertDirectory, s.Prescribers); err != nil {
		return err
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	go s.Certificates().Watch(ctx, log)
	if err := machine.DisableCoreDumps(); err != nil {
		log.Warn("cannot disable core dumps; a crash may write keys and patient data to disk", "error", err)
	}
	if err := machine.Check(s.Data, log); err != nil {
		return err
	}
	if s.Lab, err = node.StartLab(ctx, s, log); err != nil {
		return cli.UsageError(err)
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // before startup, or an early SIGHUP would kill the process
	defer signal.Stop(hangups)
	return p.RunNode(ctx, s, log, func(ctx context.Context, up *node.Running, admin *node.AdminServer) error {
		go admin.Cluster.Reloader.Load().ReloadOnSignal(ctx, hangups)
		if s.CertDirectory != nil {
			go node.WatchCerts(ctx, s.CertDirectory, keys, up.Reload, log)
		}
		return nil
	})
}

// addNodeFlags adds the flags shared by dev and serve.
func addNodeFlags(flags *pflag.FlagSet, access string) {
	flags.String("http", "127.0.0.1:8080", "address for FHIR over HTTP")
	flags.String("grpc", "127.0.0.1:9090", "address for gRPC")
	flags.String("admin", "127.0.0.1:7070", "address for the admin API, metrics and profiles")
	flags.String(cli.KeyFileFlag, "", cli.KeyFileUsage)
	flags.String(cli.KeyCommandFlag, "", cli.KeyCommandUsage)
	flags.Bool("encrypt-existing", false, "encrypt an existing unencrypted data directory in the background")
	other, logLevel := node.AccessGateway, "info"
	if access == node.AccessSandbox {
		other, logLevel = node.AccessStrict, "warn" // routine logs would bury the banner
	}
	flags.String("access", access, "authentication mode: "+access+" or "+other)
	flags.String("link-url", "", "base URL for links in responses (default the first --public-url, or the listening address)")
	flags.Duration("election-timeout", 600*time.Millisecond, "how long a shard waits for an unresponsive leader before electing another")
	flags.Float64("bulk-share", background.DefaultShare, "fraction of the CPU cores for background work while the node is serving requests")
	flags.Int("copy-rate", 0, "limit in MiB per second for snapshot transfers, backups, splits and backfills together (default 32, but transfers use what links, disks and cores can spare)")
	flags.String("memory", "", "memory budget, such as 8GiB (default 90% of the cgroup limit or of the machine's memory)")
	flags.Bool("read-leases", true, "serve linearizable reads locally, at the cost of writes waiting for every lease holder")
	flags.Bool("decline-leases", false, "hold no read lease on this node: its reads ask the leader, and writes do not wait for it")
	flags.Bool("spread-leaders", false, "spread leaders over the data centres that write, even if writes are faster from one of them")
	flags.Bool("hold-version", false, "after an upgrade, store only what the previous release can read, until vertebra cluster finalise")
	flags.Bool("audit", true, "record every access in the audit log; disable only for benchmarks")
	flags.Var(new(cli.Period(8*365*24*time.Hour)), "audit-retention",
		"how long to keep audit entries at least, such as 8y or 2920d; m means minutes")
	flags.Var(new(cli.Period(24*time.Hour)), "audit-local",
		"how long a node keeps its local copy of audit entries after replicating them")
	flags.String("otlp", "", "host:port of an OpenTelemetry collector for traces; TLS unless it is on loopback (default no traces)")
	flags.Duration("slow-request", slowlog.DefaultThreshold,
		"record why a request took at least this long, beyond a write's usual round trips; 0 records none")
	flags.String("log-format", "text", "text or json")
	flags.String("log-level", logLevel, "debug, info, warn or error")
}

// NodeSettings loads and validates the settings of dev or serve. An invalid setting is a usage error.
func NodeSettings(p *node.Runner, flags *pflag.FlagSet, sandbox bool) (node.Settings, error) {
	s := node.Settings{Sandbox: sandbox}
	unknown, err := cli.MergeSettings(flags, p.Environ, &s)
	if errors.As(err, new(*fs.PathError)) {
		return s, err // not a usage error: the disk that holds --config may not be mounted yet
	}
	if err != nil {
		return s, cli.UsageError(err)
	}
	s.Explicit = map[string]bool{}
	flags.VisitAll(func(flag *pflag.Flag) { s.Explicit[flag.Name] = flag.Changed })
	if s.BootstrapExpect == node.UnsetExpect {
		s.BootstrapExpect = 1
		if len(s.Join) > 0 {
			s.BootstrapExpect = 0
		}
	}
	if err := s.Validate(); err != nil {
		return s, cli.UsageError(err)
	}
	for _, name := range unknown {
		if name == cli.EnvironPrefix+adminapi.OperatorAdmin || name == cli.EnvironPrefix+adminapi.OperatorCerts {
			continue // expected in an operator's shell
		}
		// Omit the value, which may be a secret.
		fmt.Fprintf(p.Stderr, "vertebra: warning: %s is not a setting of this command\n", name)
	}
	return s, nil
}

// nodeLogger returns the logger for the nodes in this process. Outside tests, it also captures library logging.
func nodeLogger(p *node.Runner, s *node.Settings) *slog.Logger {
	s.LevelVar = new(slog.LevelVar)
	s.SetLogLevel()
	log := logs.NewWithLeveler(p.Stderr, s.LogFormat, s.LevelVar)
	if s.LogFormat == "json" {
		p.ReportError = func(err error) { log.Error("exiting after an error", "error", err) }
	}
	if p.Log == nil {
		return log // tests share the standard logger, so leave it alone
	}
	p.Log.OnResumed(func(missing uint64) {
		log.Warn("dropped log lines because the log output was blocked", "lines", missing)
	})
	logs.RedirectLibraries(log)
	return log
}

// SettingsReader returns a function that rereads the settings of serve, keeping the original command-line flags. It must
// be called before the file and the environment are merged into flags.
func SettingsReader(p *node.Runner, flags *pflag.FlagSet) func() (node.Settings, error) {
	var typed []*pflag.Flag
	flags.Visit(func(flag *pflag.Flag) { typed = append(typed, flag) }) // these take precedence, so they never change
	return func() (node.Settings, error) {
		again := pflag.NewFlagSet("serve", pflag.ContinueOnError)
		for _, flag := range typed {
			again.AddFlag(flag)
		}
		again.AddFlagSet(ServeCommand(p).Flags()) // skips the flags added above
		quiet := *p
		quiet.Stderr = io.Discard // unknown variables were reported at startup
		return NodeSettings(&quiet, again, false)
	}
}
