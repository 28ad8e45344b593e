package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/server/sandbox"
	"vertebra/cluster"
	"vertebra/cluster/placement"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/logs"
)

// The values of --access.
const (
	accessSandbox = "sandbox"
	accessStrict  = "strict"
	accessGateway = "gateway"
)

// settings configures one node. Each koanf tag is the name of the flag, the key in the configuration file and, in upper
// case with underscores, the environment variable.
type settings struct {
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
	// If set, AdvertisePeer and AdvertiseGossip are the addresses that other nodes connect to, for example through NAT.
	// AdvertiseGRPC is the equivalent for clients.
	AdvertisePeer   string `koanf:"advertise-peer"`
	AdvertiseGossip string `koanf:"advertise-gossip"`
	AdvertiseGRPC   string `koanf:"advertise-grpc"`
	// BootstrapExpect is the number of nodes that bootstrap the cluster, or 0 to join an existing one. Join lists
	// gossip addresses of other nodes.
	BootstrapExpect int      `koanf:"bootstrap-expect"`
	Join            []string `koanf:"join"`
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
	// PrescribersCA is the CA file for prescriber certificates.
	PrescribersCA string `koanf:"prescribers-ca"`
	// PrescribersCRL is the CRL file for prescriber certificates.
	PrescribersCRL string `koanf:"prescribers-crl"`
	// ElectionTimeout is the raft election timeout. Slow shared disks need about two seconds.
	ElectionTimeout time.Duration `koanf:"election-timeout"`
	// BulkShare is cluster.Config.BulkShare.
	BulkShare float64 `koanf:"bulk-share"`
	// CopyRate is in MiB per second; see cluster.Config.CopyBytesPerSecond.
	CopyRate int `koanf:"copy-rate"`
	// Memory is the node's memory budget, such as 8GiB. If it is empty, the budget is detected.
	Memory string `koanf:"memory"`
	// ReadLeases should be the same on every node; see cluster.Config.
	ReadLeases leaseMode `koanf:"read-leases"`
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
	// explicit records which settings were set explicitly.
	explicit map[string]bool
	// readAgain rereads the settings. It is nil in dev, which has no configuration file.
	readAgain func() (settings, error)
	// logLevel is the logger's current level. It is nil in tests that supply a logger.
	logLevel *slog.LevelVar
	// temporaryData is true if Data is removed at exit.
	temporaryData bool
	// certs is loaded from Certs, if that is set.
	certs *certs.Directory
	// prescribers is loaded from PrescribersCA, if that is set.
	prescribers *certs.Signers
	// lab holds the fault injectors configured by WAN and LabDisk.
	lab lab
	// If set, onPeers receives the bound peer and gossip addresses. dev uses them for joins and restarts.
	onPeers func(peer, gossip string)
	// If set, onReady is called when the node is ready.
	onReady func()
	// audiences are the URLs of the token endpoint; the nodes of a sandbox share them.
	audiences *audiences
	// fault injects a fault into a sandbox node. It is nil in serve.
	fault func(ctx context.Context, f sandbox.Fault) error
	// WAN is a file of simulated network conditions. dev also accepts the name of a preset.
	WAN string `koanf:"wan"`
	// LabDisk is a file of simulated disk faults. Only serve uses it.
	LabDisk string `koanf:"lab-disk"`
	// Only dev uses Nodes, Patients, Seed and Load.
	Nodes    int    `koanf:"nodes"`
	Patients int    `koanf:"patients"`
	Seed     uint64 `koanf:"seed"`
	Load     string `koanf:"load"`
	// resources is set by startSoleNode.
	resources resources
}

// setLogLevel applies LogLevel, which must have been validated.
func (s *settings) setLogLevel() {
	if level, err := logs.ParseLevel(s.LogLevel); err == nil && s.logLevel != nil {
		s.logLevel.Set(level)
	}
}

// unsetExpect marks --bootstrap-expect as unset. It then defaults to 1, or to 0 with --join.
const unsetExpect = -1

// settingError reports an invalid setting by its flag name.
type settingError struct {
	Name   string
	Reason string
}

// Error implements error.
func (e *settingError) Error() string { return "--" + e.Name + ": " + e.Reason }

// notATime returns the error for a flag that is not a valid RFC 3339 time.
func notATime(name string) error {
	return &settingError{name, "is not a time such as 2026-11-20T12:00:00Z"}
}

// maxNodes limits the number of bootstrap nodes and the number of voters per shard.
const maxNodes = 9

// settingErrors collects validation errors, so that they are reported together.
type settingErrors []error

func (f *settingErrors) check(ok bool, name, format string, args ...any) {
	if !ok {
		*f = append(*f, &settingError{name, fmt.Sprintf(format, args...)})
	}
}

// validate returns an error that lists every invalid setting.
func (s *settings) validate() error {
	var f settingErrors
	s.checkCommon(&f)
	if s.Sandbox {
		f.check(s.Nodes >= 1 && s.Nodes <= maxNodes, "nodes", "%d is not between 1 and %d", s.Nodes, maxNodes)
		f.check(s.WAN == "" || s.Nodes > 1, "wan", "requires more than one node: set --nodes")
		f.check(s.Access == accessSandbox || s.Access == accessStrict, "access", "%q is neither sandbox nor strict", s.Access)
		f.check(s.Patients >= 0 && s.Patients <= maxPatients, "patients", "%d is not between 0 and %d", s.Patients, maxPatients)
	} else {
		s.checkServe(&f)
	}
	return errors.Join(f...)
}

func (s *settings) checkCommon(f *settingErrors) {
	for _, a := range s.addresses() {
		err := checkAddress(a.value)
		if a.name == "admin" && strings.Contains(a.value, ",") {
			err = fmt.Errorf("%q is a list, but a node has one address: use VERTEBRA_OPERATOR_ADMIN for admin commands, and unset VERTEBRA_ADMIN", a.value)
		}
		f.check(err == nil, a.name, "%v", err)
	}
	first := map[string]string{}
	for _, a := range s.addresses() {
		if strings.HasSuffix(a.value, ":0") {
			continue // any free port
		}
		// A duplicate address would otherwise fail later, with a system error that does not name the setting.
		other, taken := first[a.value]
		f.check(!taken, a.name, "%q is the address of --%s already", a.value, other)
		first[a.value] = a.name
	}
	f.check(s.Shards >= 1 && s.Shards <= 1023, "shards", "%d is not between 1 and 1023", s.Shards)
	f.check(s.ElectionTimeout >= 50*time.Millisecond && s.ElectionTimeout <= time.Minute,
		"election-timeout", "%v is not between 50ms and 1m", s.ElectionTimeout)
	f.check(s.AuditRetention >= time.Hour, "audit-retention", "%v is less than 1h", s.AuditRetention)
	f.check(s.BulkShare >= 0.01 && s.BulkShare <= 1, "bulk-share", "%v is not between 0.01 and 1", s.BulkShare)
	f.check(s.CopyRate >= 1 && s.CopyRate <= 1<<20, "copy-rate", "%d is not between 1 and 1048576", s.CopyRate)
	_, badMemory := parseMemory(s.Memory)
	f.check(badMemory == nil, "memory", "%v", badMemory)
	f.check(s.AuditLocal >= 0, "audit-local", "%v is negative", s.AuditLocal)
	f.check(s.OTLP == "" || checkAddress(s.OTLP) == nil, "otlp", "%q is not host:port", s.OTLP)
	f.check(s.EncryptionKeyFile == "" || s.EncryptionKeyCommand == "", keyCommandFlag, "cannot be used together with --%s", keyFileFlag)
	f.check(!s.EncryptExisting || s.EncryptionKeyFile != "" || s.EncryptionKeyCommand != "", "encrypt-existing", "needs --%s or --%s", keyFileFlag, keyCommandFlag)
	f.check(s.LinkURL == "" || isWebURL(s.LinkURL), "link-url", "%q is not an http(s) URL", s.LinkURL)
	f.check(s.LogFormat == "text" || s.LogFormat == "json", "log-format", "%q is neither text nor json", s.LogFormat)
	_, err := logs.ParseLevel(s.LogLevel)
	f.check(err == nil, "log-level", "%v", err)
}

func (s *settings) checkServe(f *settingErrors) {
	f.check(validName(s.NodeID), "node-id", "%q is not a name: lower-case letters, digits and dashes, 63 at most", s.NodeID)
	f.check(validName(s.DataCentre), "dc", "%q is not a name: lower-case letters, digits and dashes, 63 at most", s.DataCentre)
	f.check(s.Data != "", "data", "is required")
	f.check(s.BootstrapExpect >= 0 && s.BootstrapExpect <= maxNodes, "bootstrap-expect", "%d is not between 0 and %d", s.BootstrapExpect, maxNodes)
	f.check(s.BootstrapExpect > 0 || len(s.Join) > 0, "join", "is required with --bootstrap-expect 0")
	f.check(s.Replicas >= 1 && s.Replicas <= maxNodes, "replicas", "%d is not between 1 and %d", s.Replicas, maxNodes)
	for _, name := range s.ReadingCentres {
		f.check(validName(name), "reading-dc", "%q is not a name", name)
	}
	for _, a := range s.Join {
		f.check(checkAddress(a) == nil, "join", "%q is not host:port", a)
	}
	f.check(s.Access == accessStrict || s.Access == accessGateway, "access", "%q is neither strict nor gateway", s.Access)
	s.checkReach(f)
	f.check(s.PrescribersCRL == "" || s.PrescribersCA != "", "prescribers-crl", "needs --prescribers-ca")
	for _, u := range s.PublicURLs {
		f.check(isWebURL(u), "public-url", "%q is not an http(s) URL", u)
	}
}

func isWebURL(s string) bool {
	return strings.HasPrefix(s, "http://") || strings.HasPrefix(s, "https://")
}

// checkReach validates the advertised addresses, and requires loopback addresses unless there are certificates. That
// also protects gateway mode, which trusts identity headers.
func (s *settings) checkReach(f *settingErrors) {
	for _, a := range append(s.addresses(), s.advertised()...) {
		f.check(s.Certs != "" || isLoopback(a.value), a.name, "%q is not loopback, so --certs is required", a.value)
	}
	for _, a := range s.advertised() {
		err := checkAddress(a.value)
		f.check(err == nil && !placement.IsWildcardAddress(a.value), a.name, "%q is not host:port of one host", a.value)
	}
	f.check(s.AdvertisePeer != "" || !placement.IsWildcardAddress(s.Peer), "advertise-peer", "is required: other nodes cannot connect to the wildcard address %q", s.Peer)
	f.check(s.AdvertiseGossip != "" || !placement.IsWildcardAddress(s.Gossip), "advertise-gossip", "is required: other nodes cannot connect to the wildcard address %q", s.Gossip)
}

// checkClients checks that each non-loopback client or admin port has the certificates that protect it.
func (s *settings) checkClients() error {
	if s.certs == nil {
		return nil
	}
	var f settingErrors
	f.check(isLoopback(s.Admin) || s.certs.RequiresOperatorCert(), "admin",
		"%q is not loopback, so operators must present a certificate, but %s has no operators-ca.pem", s.Admin, s.Certs)
	for _, a := range []namedAddress{{"http", s.HTTP}, {"grpc", s.GRPC}} {
		if isLoopback(a.value) {
			continue
		}
		f.check(s.certs.ServesTLS(), a.name, "%q is not loopback, but %s has no server certificate for this node", a.value, s.Certs)
		// Gateway mode trusts identity headers, so the gateway must be authenticated.
		f.check(s.Access != accessGateway || s.certs.RequiresClientCert(), a.name,
			"%q is not loopback, so --access gateway requires client certificates, but %s has no clients-ca.pem", a.value, s.Certs)
	}
	return errors.Join(f...)
}

type namedAddress struct{ name, value string }

// addresses lists the listening addresses that this kind of node has.
func (s *settings) addresses() []namedAddress {
	list := []namedAddress{{"http", s.HTTP}, {"grpc", s.GRPC}, {"admin", s.Admin}}
	if !s.Sandbox {
		list = append(list, namedAddress{"peer", s.Peer}, namedAddress{"gossip", s.Gossip})
	}
	return list
}

// advertised returns the --advertise-* addresses that are set.
func (s *settings) advertised() (list []namedAddress) {
	for _, a := range []namedAddress{{"advertise-peer", s.AdvertisePeer}, {"advertise-gossip", s.AdvertiseGossip}, {"advertise-grpc", s.AdvertiseGRPC}} {
		if a.value != "" {
			list = append(list, a)
		}
	}
	return list
}

func checkAddress(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return fmt.Errorf("%q is not host:port", address)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || strconv.FormatUint(n, 10) != port {
		return fmt.Errorf("%q: %q is not a port", address, port)
	}
	if strings.ContainsAny(host, " /") {
		return fmt.Errorf("%q: %q is not a host", address, host)
	}
	return nil
}

// isLoopback reports whether only this machine can reach the address. It does not resolve names other than localhost,
// because the result could change after the check.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if host == "localhost" {
		return true
	}
	ip := net.ParseIP(host)
	return ip != nil && ip.IsLoopback()
}

var namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,62}$`)

func validName(s string) bool { return namePattern.MatchString(s) }

// warnBootstrapOnly warns about bootstrap-only settings that differ from the cluster's values. On a bootstrap node, any
// difference means that the setting has changed. On a node that joined later, only explicit settings are compared.
func (s settings) warnBootstrapOnly(formed cluster.BootstrapInfo, log *slog.Logger) {
	for _, setting := range []struct{ name, asks, has string }{
		{"shards", fmt.Sprint(s.Shards), fmt.Sprint(formed.Shards)},
		{"replicas", fmt.Sprint(s.Replicas), fmt.Sprint(formed.Voters)},
		{"reading-dc", inOrder(s.ReadingCentres), inOrder(formed.ReadingCentres)},
		{"bootstrap-expect", fmt.Sprint(s.BootstrapExpect), fmt.Sprint(formed.BootstrapNodes)},
	} {
		counts := s.explicit[setting.name] || formed.BootstrapNodes > 0
		if setting.name == "bootstrap-expect" { // 0 is valid on any node after bootstrap
			counts = s.explicit[setting.name] && s.BootstrapExpect > 0 && formed.BootstrapNodes > 0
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
