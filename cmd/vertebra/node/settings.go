package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"vertebra/api/server/edge"
	"vertebra/api/server/sandbox"
	"vertebra/cluster"
	"vertebra/cluster/placement"
	"vertebra/cluster/shard"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/cmd/vertebra/logs"
	"vertebra/cmd/vertebra/machine"
)

// The values of --access.
const (
	AccessSandbox = "sandbox"
	AccessStrict  = "strict"
	AccessGateway = "gateway"
)

// Settings configures one node. Each koanf tag is the name of the flag, the key in the configuration file and, in upper
// case with underscores, the environment variable.
type Settings struct {
	NodeID     string `koanf:"node-id"`
	DataCentre string `koanf:"dc"`
	// Data is the data directory. If it is empty, dev uses a temporary one.
	Data string `koanf:"data"`
	// HTTP, GRPC, Peer, Gossip and Admin are listening addresses.
	HTTP   string `koanf:"http"`
	GRPC   string `koanf:"grpc"`
	Peer   string `koanf:"peer"`
	Gossip string `koanf:"gossip"`
	Admin  string `koanf:"admin"`
	// If set, Monitor is the listening address for probes and metrics. Unlike the others, it never uses TLS.
	Monitor string `koanf:"monitor"`
	// DrainPeriod is how long the node keeps serving after it is asked to stop.
	DrainPeriod time.Duration `koanf:"drain-period"`
	// StopWait is how long the node ignores a request to stop while a shard needs it for a majority.
	StopWait time.Duration `koanf:"stop-wait"`
	// If set, AdvertisePeer and AdvertiseGossip are the addresses that other nodes connect to, for example through NAT.
	// AdvertiseGRPC is the equivalent for clients.
	AdvertisePeer   string `koanf:"advertise-peer"`
	AdvertiseGossip string `koanf:"advertise-gossip"`
	AdvertiseGRPC   string `koanf:"advertise-grpc"`
	// BootstrapExpect is the number of nodes that bootstrap the cluster, or 0 to join an existing one. Join lists
	// gossip addresses of other nodes.
	BootstrapExpect int      `koanf:"bootstrap-expect"`
	Join            []string `koanf:"join"`
	// HoldVersion is cluster.Config.HoldVersion.
	HoldVersion bool `koanf:"hold-version"`
	// Shards is the number of data shards at bootstrap, excluding the control group.
	Shards int `koanf:"shards"`
	// Replicas is the number of voters per shard at bootstrap.
	Replicas int `koanf:"replicas"`
	// ReadingCentres are data centres that hold learners and no voters.
	ReadingCentres []string `koanf:"reading-dc"`
	Certs          string   `koanf:"certs"`
	Access         string   `koanf:"access"`
	PublicURLs     []string `koanf:"public-url"`
	// LinkURL is the base URL for links in responses. It defaults to the first of PublicURLs, or the listening address.
	LinkURL string `koanf:"link-url"`
	// TrustedBalancers are the addresses or networks of the load balancers whose X-Forwarded-For is audited.
	TrustedBalancers []string `koanf:"trusted-balancer"`
	// PrescribersCA is the CA file for prescriber certificates.
	PrescribersCA string `koanf:"prescribers-ca"`
	// PrescribersCRL is the CRL file for prescriber certificates.
	PrescribersCRL string `koanf:"prescribers-crl"`
	// ProxyCA is the CA file for providers. ProxyCert and ProxyKey are the certificate that the retrieval proxy presents.
	ProxyCA   string `koanf:"proxy-ca"`
	ProxyCert string `koanf:"proxy-cert"`
	ProxyKey  string `koanf:"proxy-key"`
	// ElectionTimeout is the raft election timeout. Slow shared disks need about two seconds.
	ElectionTimeout time.Duration `koanf:"election-timeout"`
	// SlowRequest is the threshold of the slow log.
	SlowRequest time.Duration `koanf:"slow-request"`
	// BulkShare is cluster.Config.BulkShare.
	BulkShare float64 `koanf:"bulk-share"`
	// If set, Cores is an upper limit for cluster.Config.Cores.
	Cores int `koanf:"cores"`
	// CopyRate is in MiB per second; see cluster.Config.CopyBytesPerSecond.
	CopyRate int `koanf:"copy-rate"`
	// Memory is the node's memory budget, such as 8GiB. If it is empty, the budget is detected.
	Memory string `koanf:"memory"`
	// ReadLeases should be the same on every node; see cluster.Config.
	ReadLeases bool `koanf:"read-leases"`
	// ClocksCountPauses is cluster.Machine.CountsPauses.
	ClocksCountPauses bool `koanf:"clocks-count-pauses"`
	// If set, ClockServers are the NTP servers that take the place of the host's clock, as host:port.
	ClockServers []string `koanf:"clock-server"`
	// DeclineLeases is cluster.Config.DeclineLeases.
	DeclineLeases bool `koanf:"decline-leases"`
	// SpreadLeaders is cluster.Config.SpreadLeaders.
	SpreadLeaders bool `koanf:"spread-leaders"`
	// EncryptionKeyFile and EncryptionKeyCommand name the source of the encryption keys. EncryptExisting allows an
	// unencrypted data directory to be converted.
	EncryptionKeyFile    string `koanf:"encryption-key-file"`
	EncryptionKeyCommand string `koanf:"encryption-key-command"`
	EncryptExisting      bool   `koanf:"encrypt-existing"`
	// OTLP is host:port of an OpenTelemetry collector; empty for no traces.
	OTLP string `koanf:"otlp"`
	// Audit enables audit logging and is false only in benchmarks. AuditRetention is how long audit entries are kept,
	// and AuditLocal is how long a node keeps its local copy after shipping them.
	Audit          bool          `koanf:"audit"`
	AuditRetention time.Duration `koanf:"audit-retention"`
	AuditLocal     time.Duration `koanf:"audit-local"`
	LogFormat      string        `koanf:"log-format"`
	LogLevel       string        `koanf:"log-level"`

	// Sandbox is true only in dev. It is not configurable, so no file or variable can enable the sandbox in production.
	Sandbox bool `koanf:"-"`
	// Explicit records which settings were set explicitly.
	Explicit map[string]bool `koanf:"-"`
	// ReadAgain rereads the settings. It is nil in dev, which has no configuration file.
	ReadAgain func() (Settings, error) `koanf:"-"`
	// LevelVar is the logger's current level. It is nil in tests that supply a logger.
	LevelVar *slog.LevelVar `koanf:"-"`
	// TemporaryData is true if Data is removed at exit.
	TemporaryData bool `koanf:"-"`
	// CertDirectory is loaded from Certs, if that is set.
	CertDirectory *certs.Directory `koanf:"-"`
	// Prescribers is the result of OpenPrescribers. It is nil in a sandbox.
	Prescribers *certs.Signers `koanf:"-"`
	// CRLNumbers remembers the newest CRLs of CertDirectory and Prescribers. It is nil in a sandbox.
	CRLNumbers *certs.CRLNumbers `koanf:"-"`
	// Proxy is loaded from ProxyCA, ProxyCert and ProxyKey.
	Proxy *certs.Proxy `koanf:"-"`
	// InternalPorts is shared by the nodes of a sandbox.
	InternalPorts *InternalPorts `koanf:"-"`
	// Lab holds the fault injectors configured by WAN and LabDisk.
	Lab Lab `koanf:"-"`
	// If set, OnPeers receives the bound peer and gossip addresses. dev uses them for joins and restarts.
	OnPeers func(peer, gossip string) `koanf:"-"`
	// If set, OnReady is called when the node is ready.
	OnReady func() `koanf:"-"`
	// If set, Systemd receives the node's readiness and may ask for reloads.
	Systemd *Systemd `koanf:"-"`
	// audiences are the URLs of the token endpoint; the nodes of a sandbox share them.
	Audiences *Audiences `koanf:"-"`
	// Fault injects a fault into a sandbox node. It is nil in serve.
	Fault func(ctx context.Context, f sandbox.Fault) error `koanf:"-"`
	// RequestFaults holds the faults of a sandbox node's next requests. It is nil in serve.
	RequestFaults *sandbox.RequestFaults `koanf:"-"`
	// Restore implements the field of sandbox.Config. It is nil in serve.
	Restore func(ctx context.Context, empty func(context.Context) error) error `koanf:"-"`
	// If set, Clock replaces the system clock as the source of the cluster's time. Only tests set it.
	Clock shard.Clock `koanf:"-"`
	// WAN is a file of simulated network conditions. dev also accepts the name of a preset.
	WAN string `koanf:"wan"`
	// LabDisk is a file of simulated disk faults. Only serve uses it.
	LabDisk string `koanf:"lab-disk"`
	// LabHistory makes the node accept invented accesses, as a sandbox does. Only serve uses it.
	LabHistory bool `koanf:"lab-history"`
	// Only dev uses Nodes, Patients, Years, Seed, Import, Load and Limits.
	Nodes    int    `koanf:"nodes"`
	Patients int    `koanf:"patients"`
	Years    int    `koanf:"years"`
	Seed     uint64 `koanf:"seed"`
	Import   bool   `koanf:"import"`
	Load     string `koanf:"load"`
	Limits   bool   `koanf:"limits"`
	// resources is set by StartSole.
	resources resources
}

// SetLogLevel applies LogLevel, which must have been validated.
func (s *Settings) SetLogLevel() {
	if level, err := logs.ParseLevel(s.LogLevel); err == nil && s.LevelVar != nil {
		s.LevelVar.Set(level)
	}
}

// UnsetExpect marks --bootstrap-expect as unset. It then defaults to 1, or to 0 with --join.
const UnsetExpect = -1

// Validate returns an error that lists every invalid setting.
func (s *Settings) Validate() error {
	var f cli.SettingErrors
	s.checkCommon(&f)
	if s.Sandbox {
		f.Check(s.Nodes >= 1 && s.Nodes <= cli.MaxNodes, "nodes", "%d is not between 1 and %d", s.Nodes, cli.MaxNodes)
		cli.CheckYears(&f, s.Years)
		f.Check(!s.Import || s.Nodes == 1, "import", "requires a sandbox with one node")
		f.Check(s.WAN == "" || s.Nodes > 1, "wan", "requires more than one node: set --nodes")
		f.Check(s.Access == AccessSandbox || s.Access == AccessStrict, "access", "%q is neither sandbox nor strict", s.Access)
		f.Check(s.Patients >= 0 && s.Patients <= cli.MaxPatients, "patients", "%d is not between 0 and %d", s.Patients, cli.MaxPatients)
	} else {
		s.checkServe(&f)
	}
	return errors.Join(f...)
}

func (s *Settings) checkCommon(f *cli.SettingErrors) {
	for _, a := range s.addresses() {
		err := cli.CheckAddress(a.Value)
		if a.Name == "admin" && strings.Contains(a.Value, ",") {
			err = fmt.Errorf("%q is a list, but a node has one address: use VERTEBRA_OPERATOR_ADMIN for admin commands, and unset VERTEBRA_ADMIN", a.Value)
		}
		f.Check(err == nil, a.Name, "%v", err)
	}
	first := map[string]string{}
	for _, a := range s.addresses() {
		if strings.HasSuffix(a.Value, ":0") {
			continue // any free port
		}
		// A duplicate address would otherwise fail later, with a system error that does not name the setting.
		other, taken := first[a.Value]
		f.Check(!taken, a.Name, "%q is the address of --%s already", a.Value, other)
		first[a.Value] = a.Name
	}
	f.Check(s.Shards >= 1 && s.Shards <= 1023, "shards", "%d is not between 1 and 1023", s.Shards)
	f.Check(s.ElectionTimeout >= 50*time.Millisecond && s.ElectionTimeout <= time.Minute,
		"election-timeout", "%v is not between 50ms and 1m", s.ElectionTimeout)
	f.Check(s.AuditRetention >= time.Hour, "audit-retention", "%v is less than 1h", s.AuditRetention)
	f.Check(s.SlowRequest >= 0, "slow-request", "%v is negative", s.SlowRequest)
	f.Check(s.BulkShare >= 0.01 && s.BulkShare <= 1, "bulk-share", "%v is not between 0.01 and 1", s.BulkShare)
	f.Check(s.CopyRate >= 0 && s.CopyRate <= 1<<20, "copy-rate", "%d is not between 0 and 1048576", s.CopyRate)
	_, badMemory := machine.ParseMemory(s.Memory)
	f.Check(badMemory == nil, "memory", "%v", badMemory)
	f.Check(s.AuditLocal >= 0, "audit-local", "%v is negative", s.AuditLocal)
	f.Check(s.OTLP == "" || cli.CheckAddress(s.OTLP) == nil, "otlp", "%q is not host:port", s.OTLP)
	f.Check(s.EncryptionKeyFile == "" || s.EncryptionKeyCommand == "", cli.KeyCommandFlag, "cannot be used together with --%s", cli.KeyFileFlag)
	f.Check(!s.EncryptExisting || s.EncryptionKeyFile != "" || s.EncryptionKeyCommand != "", "encrypt-existing", "needs --%s or --%s", cli.KeyFileFlag, cli.KeyCommandFlag)
	f.Check(s.LinkURL == "" || isWebURL(s.LinkURL), "link-url", "%q is not an http(s) URL", s.LinkURL)
	f.Check(s.LogFormat == "text" || s.LogFormat == "json", "log-format", "%q is neither text nor json", s.LogFormat)
	_, err := logs.ParseLevel(s.LogLevel)
	f.Check(err == nil, "log-level", "%v", err)
}

func (s *Settings) checkServe(f *cli.SettingErrors) {
	f.Check(cli.ValidName(s.NodeID), "node-id", "%q is not a name: lower-case letters, digits and dashes, 63 at most", s.NodeID)
	f.Check(cli.ValidName(s.DataCentre), "dc", "%q is not a name: lower-case letters, digits and dashes, 63 at most", s.DataCentre)
	f.Check(s.Data != "", "data", "is required")
	f.Check(s.BootstrapExpect >= 0 && s.BootstrapExpect <= cli.MaxBootstrapNodes, "bootstrap-expect",
		"%d is not between 0 and %d", s.BootstrapExpect, cli.MaxBootstrapNodes)
	f.Check(s.BootstrapExpect > 0 || len(s.Join) > 0, "join", "is required with --bootstrap-expect 0")
	f.Check(s.Replicas >= 1 && s.Replicas <= cli.MaxNodes, "replicas", "%d is not between 1 and %d", s.Replicas, cli.MaxNodes)
	for _, name := range s.ReadingCentres {
		f.Check(cli.ValidName(name), "reading-dc", "%q is not a name", name)
	}
	for _, a := range s.Join {
		f.Check(cli.CheckAddress(a) == nil, "join", "%q is not host:port", a)
	}
	for _, a := range s.ClockServers {
		f.Check(cli.CheckAddress(a) == nil, "clock-server", "%q is not host:port, such as ntp.example:123", a)
	}
	f.Check(s.Access == AccessStrict || s.Access == AccessGateway, "access", "%q is neither strict nor gateway", s.Access)
	s.checkReach(f)
	f.Check(!s.LabHistory || s.Access == AccessGateway && cli.IsLoopback(s.HTTP) && cli.IsLoopback(s.GRPC) && cli.IsLoopback(s.Peer),
		"lab-history", "is only for a benchmark's own cluster, with --access gateway and loopback addresses")
	f.Check(s.DrainPeriod >= 0 && s.DrainPeriod <= time.Hour, "drain-period", "%v is not between 0 and 1h", s.DrainPeriod)
	f.Check(s.StopWait >= 0 && s.StopWait <= 24*time.Hour, "stop-wait", "%v is not between 0 and 24h", s.StopWait)
	f.Check(s.Cores >= 0, "cores", "%d is negative", s.Cores)
	f.Check((s.ProxyCert == "") == (s.ProxyKey == ""), "proxy-cert", "must be set together with --proxy-key")
	f.Check(s.PrescribersCRL == "" || s.PrescribersCA != "" || s.Certs != "", "prescribers-crl", "needs --prescribers-ca")
	for _, u := range s.PublicURLs {
		f.Check(isWebURL(u), "public-url", "%q is not an http(s) URL", u)
	}
	_, err := edge.ParseBalancers(s.TrustedBalancers)
	f.Check(err == nil, "trusted-balancer", "%v", err)
}

func isWebURL(s string) bool {
	return strings.HasPrefix(s, "http://") || strings.HasPrefix(s, "https://")
}

// checkReach validates the advertised addresses, and requires loopback addresses unless there are certificates. That
// also protects gateway mode, which trusts identity headers.
func (s *Settings) checkReach(f *cli.SettingErrors) {
	for _, a := range append(s.addresses(), s.advertised()...) {
		f.Check(s.Certs != "" || cli.IsLoopback(a.Value), a.Name, "%q is not loopback, so --certs is required", a.Value)
	}
	for _, a := range s.advertised() {
		err := cli.CheckAddress(a.Value)
		f.Check(err == nil && !placement.IsWildcardAddress(a.Value), a.Name, "%q is not host:port of one host", a.Value)
	}
	f.Check(s.AdvertisePeer != "" || !placement.IsWildcardAddress(s.Peer), "advertise-peer", "is required: other nodes cannot connect to the wildcard address %q", s.Peer)
	f.Check(s.AdvertiseGossip != "" || !placement.IsWildcardAddress(s.Gossip), "advertise-gossip", "is required: other nodes cannot connect to the wildcard address %q", s.Gossip)
}

// CheckClients checks that each non-loopback client or admin port has the certificates that protect it.
func (s *Settings) CheckClients() error {
	if s.CertDirectory == nil {
		return nil
	}
	var f cli.SettingErrors
	f.Check(cli.IsLoopback(s.Admin) || s.CertDirectory.RequiresOperatorCert(), "admin",
		"%q is not loopback, so operators must present a certificate, but %s has no operators-ca.pem", s.Admin, s.Certs)
	for _, a := range []cli.NamedAddress{{Name: "http", Value: s.HTTP}, {Name: "grpc", Value: s.GRPC}} {
		if cli.IsLoopback(a.Value) {
			continue
		}
		f.Check(s.CertDirectory.ServesTLS(), a.Name, "%q is not loopback, but %s has no server certificate for this node", a.Value, s.Certs)
		// Gateway mode trusts identity headers, so the gateway must be authenticated.
		f.Check(s.Access != AccessGateway || s.CertDirectory.RequiresClientCert(), a.Name,
			"%q is not loopback, so --access gateway requires client certificates, but %s has no clients-ca.pem", a.Value, s.Certs)
	}
	return errors.Join(f...)
}

// addresses lists the listening addresses that this kind of node has.
func (s *Settings) addresses() []cli.NamedAddress {
	list := []cli.NamedAddress{{Name: "http", Value: s.HTTP}, {Name: "grpc", Value: s.GRPC}, {Name: "admin", Value: s.Admin}}
	if !s.Sandbox {
		list = append(list, cli.NamedAddress{Name: "peer", Value: s.Peer}, cli.NamedAddress{Name: "gossip", Value: s.Gossip})
	}
	if s.Monitor != "" {
		list = append(list, cli.NamedAddress{Name: "monitor", Value: s.Monitor})
	}
	return list
}

// advertised returns the --advertise-* addresses that are set.
func (s *Settings) advertised() (list []cli.NamedAddress) {
	for _, a := range []cli.NamedAddress{{Name: "advertise-peer", Value: s.AdvertisePeer}, {Name: "advertise-gossip", Value: s.AdvertiseGossip}, {Name: "advertise-grpc", Value: s.AdvertiseGRPC}} {
		if a.Value != "" {
			list = append(list, a)
		}
	}
	return list
}

// WarnBootstrapOnly warns about bootstrap-only settings that differ from the cluster's values. On a bootstrap node, any
// difference means that the setting has changed. On a node that joined later, only explicit settings are compared.
func (s Settings) WarnBootstrapOnly(formed cluster.BootstrapInfo, log *slog.Logger) {
	for _, setting := range []struct{ name, asks, has string }{
		{"shards", fmt.Sprint(s.Shards), fmt.Sprint(formed.Shards)},
		{"replicas", fmt.Sprint(s.Replicas), fmt.Sprint(formed.Voters)},
		{"reading-dc", inOrder(s.ReadingCentres), inOrder(formed.ReadingCentres)},
		{"bootstrap-expect", fmt.Sprint(s.BootstrapExpect), fmt.Sprint(formed.BootstrapNodes)},
	} {
		counts := s.Explicit[setting.name] || formed.BootstrapNodes > 0
		if setting.name == "bootstrap-expect" { // 0 is valid on any node after bootstrap
			counts = s.Explicit[setting.name] && s.BootstrapExpect > 0 && formed.BootstrapNodes > 0
		}
		if counts && setting.asks != setting.has {
			log.Warn("a setting is ignored because it applies only at bootstrap", "setting", setting.name, "asked", setting.asks, "cluster", setting.has)
		}
	}
}

// inOrder formats a set of names in sorted order.
func inOrder(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	sorted := slices.Clone(names)
	slices.Sort(sorted)
	return strings.Join(slices.Compact(sorted), ", ")
}

func (s *Settings) keySource() cli.KeySource {
	return cli.KeySource{File: s.EncryptionKeyFile, Command: s.EncryptionKeyCommand}
}
