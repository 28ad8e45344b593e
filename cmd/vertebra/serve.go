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
		Short: "Run a node of a real cluster",
		Long: `Run a node of a real cluster.

Every flag is also a VERTEBRA_* variable (--node-id is VERTEBRA_NODE_ID) and a key
of the YAML file of --config. Flags win over variables, variables over the file.`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	flags.String(configFlag, "", "YAML file of settings")
	flags.String("node-id", "", "name of this node, unique in the cluster")
	flags.String("dc", "", "data centre where this node stands")
	flags.String("data", "", "directory of everything on disk")
	flags.String("peer", "127.0.0.1:7080", "address for other nodes' traffic")
	flags.String("gossip", "127.0.0.1:7946", "address for gossip")
	flags.String("advertise-peer", "", "address that other nodes use in place of --peer")
	flags.String("advertise-gossip", "", "address that other nodes use in place of --gossip")
	flags.String("advertise-grpc", "", "address that clients are told in place of --grpc, when they ask where people are led")
	flags.Int("bootstrap-expect", unsetExpect, "how many nodes form the cluster at its first start; 0 joins one that is there (default 1, or 0 with --join)")
	flags.Lookup("bootstrap-expect").DefValue = "0" // hide the sentinel default from the help text
	flags.StringSlice("join", nil, "gossip addresses of some other nodes")
	flags.Int("shards", 6, "data shards that the cluster begins with")
	flags.Int("replicas", 3, "voters of each shard wanted")
	flags.StringSlice("reading-dc", nil, "data centre that holds copies which do not vote; repeatable")
	flags.String("certs", "", "directory of certificates for TLS between nodes and to clients")
	flags.String("prescribers-ca", "", "file of the authorities that certify who signs prescriptions (default anybody signs)")
	flags.String("prescribers-crl", "", "file of the lists of prescribers' certificates that they revoked (default none)")
	flags.StringSlice("public-url", nil, "URL under which clients reach this node; repeatable")
	flags.String("wan", "", "lab only: file that says how far other nodes are and what is cut")
	flags.String("lab-disk", "", "lab only: file that says what is wrong with the disk")
	addNodeFlags(flags, accessStrict)
	cmd.RunE = failing(func(cmd *cobra.Command, _ []string) error {
		again := p.settingsAgain(flags)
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
	if err := machine.ForbidDumps(); err != nil {
		log.Warn("a crash may leave what is in memory on disk", "error", err)
	}
	if err := machine.Check(s.Data, log); err != nil {
		return err
	}
	if s.lab, err = startLab(ctx, s, log); err != nil {
		return misuse(err)
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // before startup, or an early SIGHUP would kill the process
	defer signal.Stop(hangups)
	return p.runNode(ctx, s, log, func(ctx context.Context, up *running, admin *adminServer) error {
		go admin.cluster.reloader.Load().atHangups(ctx, hangups)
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
		log.Warn("anybody's certificate signs prescriptions: --prescribers-ca names the authorities that count")
		return nil, nil
	case s.PrescribersCRL == "":
		log.Warn("revoked certificates still sign prescriptions: --prescribers-crl names the list of them")
	}
	prescribers, err := certs.OpenSigners(s.PrescribersCA, s.PrescribersCRL, log)
	if err != nil {
		return nil, &settingError{"prescribers-ca", err.Error()}
	}
	if overdue := prescribers.Overdue(time.Now()); overdue > 0 {
		log.Warn("the list of revoked prescribers is out of date", "file", s.PrescribersCRL, "overdue", overdue)
	}
	return prescribers, nil
}

// addNodeFlags adds the flags shared by dev and serve.
func addNodeFlags(flags *pflag.FlagSet, access string) {
	flags.String("http", "127.0.0.1:8080", "address for FHIR over HTTP")
	flags.String("grpc", "127.0.0.1:9090", "address for gRPC")
	flags.String("admin", "127.0.0.1:7070", "address for metrics, profiles and the operator's calls")
	flags.String(keyFileFlag, "", keyFileUsage)
	flags.String(keyCommandFlag, "", keyCommandUsage)
	flags.Bool("encrypt-existing", false, "encrypt a data directory that is in the clear, beside the node's work")
	other := accessGateway
	if access == accessSandbox {
		other = accessStrict
	}
	flags.String("access", access, "how callers are identified: "+access+" or "+other)
	flags.String("link-url", "", "URL that links to this service begin with (default the first --public-url, or where the node listens)")
	flags.Duration("election-timeout", 600*time.Millisecond, "silence after which a shard elects another leader")
	flags.Float64("bulk-share", background.DefaultShare, "part of the cores that background work gets while requests arrive")
	flags.Int("copy-rate", 32, "limit in MiB per second for snapshot transfers, backups, splits and backfills together")
	flags.String("memory", "", "memory budget, such as 8GiB (default 90% of the cgroup limit or of the machine's memory)")
	addLeaseFlag(flags, "answer linearizable reads without asking other nodes, while writes wait for every replica that does: "+
		"true, false, or auto for where reads outweigh writes in a cluster of several data centres")
	flags.Bool("audit", true, "write down every access; false is for measurements only")
	flags.Duration("audit-retention", 8*365*24*time.Hour, "how long it is kept who looked at whom")
	flags.Duration("audit-local", 24*time.Hour, "how long a node keeps its own log of accesses once their shards have them")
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
		return s, misuse(err)
	}
	s.given = map[string]bool{}
	flags.VisitAll(func(flag *pflag.Flag) { s.given[flag.Name] = flag.Changed })
	if s.BootstrapExpect == unsetExpect {
		s.BootstrapExpect = 1
		if len(s.Join) > 0 {
			s.BootstrapExpect = 0
		}
	}
	if err := s.validate(); err != nil {
		return s, misuse(err)
	}
	for _, name := range unknown {
		if name == environPrefix+operatorAdmin || name == environPrefix+operatorCerts {
			continue // expected in an operator's shell
		}
		// Omit the value, which may be a secret.
		fmt.Fprintf(p.stderr, "vertebra: warning: %s is no setting of this command\n", name)
	}
	return s, nil
}

// nodeLogger returns the logger for the nodes in this process. Outside tests, it also captures library logging.
func (p *program) nodeLogger(s *settings) *slog.Logger {
	s.logLevel = new(slog.LevelVar)
	s.setLogLevel()
	log := logs.At(p.stderr, s.LogFormat, s.logLevel)
	if s.LogFormat == "json" {
		p.complain = func(err error) { log.Error("the process ends", "error", err) }
	}
	if p.log == nil {
		return log // tests share the standard logger, so leave it alone
	}
	p.log.OnResumed(func(missing uint64) {
		log.Warn("lines of the log are missing here: they were not read in time", "lines", missing)
	})
	logs.TakeAll(log)
	return log
}
