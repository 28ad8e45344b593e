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

// settings is how one node is to run. The koanf tag is the setting's name: of the
// flag, of the key in the file, and, in capitals with underscores, of the variable.
type settings struct {
	NodeID     string `koanf:"node-id"`
	DataCentre string `koanf:"dc"`
	// Data is the directory of everything on disk. Empty in dev means a temporary one.
	Data string `koanf:"data"`
	// HTTP, GRPC, Peer, Gossip and Admin are host:port to listen at.
	HTTP   string `koanf:"http"`
	GRPC   string `koanf:"grpc"`
	Peer   string `koanf:"peer"`
	Gossip string `koanf:"gossip"`
	Admin  string `koanf:"admin"`
	// AdvertisePeer and AdvertiseGossip are what other nodes use in place of Peer and
	// Gossip: a container's host, the outside of a NAT. AdvertiseGRPC is the same for clients.
	AdvertisePeer   string `koanf:"advertise-peer"`
	AdvertiseGossip string `koanf:"advertise-gossip"`
	AdvertiseGRPC   string `koanf:"advertise-grpc"`
	// BootstrapExpect is how many nodes form the cluster at its first start; 0 on a node
	// that joins one. Join is where some of them gossip.
	BootstrapExpect int      `koanf:"bootstrap-expect"`
	Join            []string `koanf:"join"`
	// Shards counts data shards; shard 0 is not counted. It counts at the first start.
	Shards int `koanf:"shards"`
	// Replicas is how many voters of each shard are wanted.
	Replicas int `koanf:"replicas"`
	// ReadingCentres are data centres that hold learners and no voters.
	ReadingCentres []string `koanf:"reading-dc"`
	Certs          string   `koanf:"certs"`
	Access         string   `koanf:"access"`
	PublicURLs     []string `koanf:"public-url"`
	// LinkURL is what links to the services begin with; empty for the first of PublicURLs, or where the node listens.
	LinkURL string `koanf:"link-url"`
	// PrescribersCA is a file of the authorities that certify who signs prescriptions.
	PrescribersCA string `koanf:"prescribers-ca"`
	// PrescribersCRL is a file of what those authorities revoked.
	PrescribersCRL string `koanf:"prescribers-crl"`
	// ElectionTimeout is raft's; FACTS: 600 ms, two seconds on slow shared disks.
	ElectionTimeout time.Duration `koanf:"election-timeout"`
	// BulkShare is cluster.Config.BulkShare.
	BulkShare float64 `koanf:"bulk-share"`
	// CopyRate is MiB a second; see cluster.Config.CopyBytesPerSecond.
	CopyRate int `koanf:"copy-rate"`
	// ReadLeases is for a whole cluster; see cluster.Config.
	ReadLeases leaseMode `koanf:"read-leases"`
	// EncryptionKeyFile and EncryptionKeyCommand are where the keys of what is on disk come
	// from, never the keys; EncryptExisting has a directory encrypted that is in the clear.
	EncryptionKeyFile    string `koanf:"encryption-key-file"`
	EncryptionKeyCommand string `koanf:"encryption-key-command"`
	EncryptExisting      bool   `koanf:"encrypt-existing"`
	// OTLP is host:port of an OpenTelemetry collector; empty for no traces.
	OTLP string `koanf:"otlp"`
	// AuditRetention is how long it is kept who looked at whom; AuditLocal how long a node
	// keeps its own log of it once the shards have it. Audit is false for measurements only.
	Audit          bool          `koanf:"audit"`
	AuditRetention time.Duration `koanf:"audit-retention"`
	AuditLocal     time.Duration `koanf:"audit-local"`
	LogFormat      string        `koanf:"log-format"`
	LogLevel       string        `koanf:"log-level"`

	// Sandbox is true in dev and nowhere else: it is no setting, so no file or variable
	// can open the sandbox on a real node.
	Sandbox bool `koanf:"-"`
	// given are the settings that a flag, a variable or the file has, by name.
	given map[string]bool
	// readAgain reads them as the start did; nil in dev, which has no file.
	readAgain func() (settings, error)
	// logLevel is the one that the log goes by; nil in tests that bring their own.
	logLevel *slog.LevelVar
	// temporaryData says that Data is removed at exit.
	temporaryData bool
	// certs are the files of Certs; nil without.
	certs *certs.Folder
	// prescribers are the authorities of PrescribersCA; nil without.
	prescribers *certs.Signers
	// lab is what WAN and LabDisk come to.
	lab lab
	// onPeers is told where the node hears other nodes and where it gossips; dev starts
	// it there again, and tells its other nodes.
	onPeers func(peer, gossip string)
	// onReady is told when the node is ready; dev's, for who waits for that. May be nil.
	onReady func()
	// audiences are the URLs of the token endpoint; the nodes of a sandbox share them.
	audiences *audiences
	// fault makes something go wrong with a node of the sandbox; nil on a node of serve.
	fault func(ctx context.Context, f sandbox.Fault) error
	// WAN says what is between nodes: a file, and in dev also the name of conditions.
	WAN string `koanf:"wan"`
	// LabDisk is a file that says what is wrong with the disk; serve's alone.
	LabDisk string `koanf:"lab-disk"`
	// Nodes, Patients, Seed and Load are dev's.
	Nodes    int    `koanf:"nodes"`
	Patients int    `koanf:"patients"`
	Seed     uint64 `koanf:"seed"`
	Load     string `koanf:"load"`
}

// setLogLevel has the log go by LogLevel, which is valid.
func (s *settings) setLogLevel() {
	if level, err := logs.ParseLevel(s.LogLevel); err == nil && s.logLevel != nil {
		s.logLevel.Set(level)
	}
}

// unsetExpect is --bootstrap-expect when nobody said anything: one node, or none when
// the node is to join others.
const unsetExpect = -1

// settingError is a fault of one setting, by the name that the operator knows.
type settingError struct {
	Name   string
	Reason string
}

// Error implements error.
func (e *settingError) Error() string { return "--" + e.Name + ": " + e.Reason }

// notATime is what is wrong with a time that cannot be read.
func notATime(name string) error {
	return &settingError{name, "is no time such as 2026-11-20T12:00:00Z"}
}

// maxNodes bounds the nodes that form a cluster, and the voters of a shard.
const maxNodes = 9

// faults collects what is wrong, so that an operator sees all of it at once.
type faults []error

func (f *faults) check(ok bool, name, format string, args ...any) {
	if !ok {
		*f = append(*f, &settingError{name, fmt.Sprintf(format, args...)})
	}
}

// validate returns everything that is wrong with the settings of a node.
func (s *settings) validate() error {
	var f faults
	s.checkCommon(&f)
	if s.Sandbox {
		f.check(s.Nodes >= 1 && s.Nodes <= maxNodes, "nodes", "%d is not between 1 and %d", s.Nodes, maxNodes)
		f.check(s.WAN == "" || s.Nodes > 1, "wan", "there is nothing between one node: say --nodes too")
		f.check(s.Access == accessSandbox || s.Access == accessStrict, "access", "%q is neither sandbox nor strict", s.Access)
		f.check(s.Patients >= 0 && s.Patients <= maxPatients, "patients", "%d is not between 0 and %d", s.Patients, maxPatients)
	} else {
		s.checkServe(&f)
	}
	return errors.Join(f...)
}

func (s *settings) checkCommon(f *faults) {
	for _, a := range s.addresses() {
		err := checkAddress(a.value)
		if a.name == "admin" && strings.Contains(a.value, ",") {
			err = fmt.Errorf("%q is a list, and a node has one address: for the commands of operators name it VERTEBRA_OPERATOR_ADMIN, and unset VERTEBRA_ADMIN", a.value)
		}
		f.check(err == nil, a.name, "%v", err)
	}
	first := map[string]string{}
	for _, a := range s.addresses() {
		if strings.HasSuffix(a.value, ":0") {
			continue // any free port
		}
		// The second of two listeners at one address would fail later with the operating system's words, which name no setting.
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
	f.check(s.AuditLocal >= 0, "audit-local", "%v is negative", s.AuditLocal)
	f.check(s.OTLP == "" || checkAddress(s.OTLP) == nil, "otlp", "%q is not host:port", s.OTLP)
	f.check(s.EncryptionKeyFile == "" || s.EncryptionKeyCommand == "", keyCommandFlag, "there is --%s too: say one", keyFileFlag)
	f.check(!s.EncryptExisting || s.EncryptionKeyFile != "" || s.EncryptionKeyCommand != "", "encrypt-existing", "needs --%s or --%s", keyFileFlag, keyCommandFlag)
	f.check(s.LinkURL == "" || isWebURL(s.LinkURL), "link-url", "%q is not an http(s) URL", s.LinkURL)
	f.check(s.LogFormat == "text" || s.LogFormat == "json", "log-format", "%q is neither text nor json", s.LogFormat)
	_, err := logs.ParseLevel(s.LogLevel)
	f.check(err == nil, "log-level", "%v", err)
}

func (s *settings) checkServe(f *faults) {
	f.check(validName(s.NodeID), "node-id", "%q is not a name: lower-case letters, digits and dashes, 63 at most", s.NodeID)
	f.check(validName(s.DataCentre), "dc", "%q is not a name: lower-case letters, digits and dashes, 63 at most", s.DataCentre)
	f.check(s.Data != "", "data", "is required")
	f.check(s.BootstrapExpect >= 0 && s.BootstrapExpect <= maxNodes, "bootstrap-expect", "%d is not between 0 and %d", s.BootstrapExpect, maxNodes)
	f.check(s.BootstrapExpect > 0 || len(s.Join) > 0, "join", "is required of a node that forms no cluster")
	f.check(s.Replicas >= 1 && s.Replicas <= maxNodes, "replicas", "%d is not between 1 and %d", s.Replicas, maxNodes)
	for _, name := range s.ReadingCentres {
		f.check(validName(name), "reading-dc", "%q is not a name", name)
	}
	for _, a := range s.Join {
		f.check(checkAddress(a) == nil, "join", "%q is not host:port", a)
	}
	f.check(s.Access == accessStrict || s.Access == accessGateway, "access", "%q is neither strict nor gateway", s.Access)
	s.checkReach(f)
	f.check(s.PrescribersCRL == "" || s.PrescribersCA != "", "prescribers-crl", "needs --prescribers-ca: it is that authority's list")
	for _, u := range s.PublicURLs {
		f.check(isWebURL(u), "public-url", "%q is not an http(s) URL", u)
	}
}

func isWebURL(s string) bool {
	return strings.HasPrefix(s, "http://") || strings.HasPrefix(s, "https://")
}

// checkReach holds listeners to this machine where nothing protects them. Without
// certificates nothing but this machine may reach a node: it also keeps the gateway
// mode honest, which believes the headers that say who calls.
func (s *settings) checkReach(f *faults) {
	for _, a := range append(s.addresses(), s.advertised()...) {
		f.check(s.Certs != "" || isLoopback(a.value), a.name, "%q is not loopback, which a node without --certs needs", a.value)
	}
	for _, a := range s.advertised() {
		err := checkAddress(a.value)
		f.check(err == nil && !placement.IsEveryHost(a.value), a.name, "%q is not host:port of one host", a.value)
	}
	f.check(s.AdvertisePeer != "" || !placement.IsEveryHost(s.Peer), "advertise-peer", "is required: %q is not where others find this node", s.Peer)
	f.check(s.AdvertiseGossip != "" || !placement.IsEveryHost(s.Gossip), "advertise-gossip", "is required: %q is not where others find this node", s.Gossip)
}

// checkClients holds the ports of clients and operators to what the certificates allow.
func (s *settings) checkClients() error {
	if s.certs == nil {
		return nil
	}
	var f faults
	f.check(isLoopback(s.Admin) || s.certs.AsksOperators(), "admin",
		"%q is not loopback, and operators have to show a certificate there, of which %s names no authority", s.Admin, s.Certs)
	for _, a := range []namedAddress{{"http", s.HTTP}, {"grpc", s.GRPC}} {
		if isLoopback(a.value) {
			continue
		}
		f.check(s.certs.ServesTLS(), a.name, "%q is not loopback, and %s has no certificate to show to clients", a.value, s.Certs)
		// The gateway mode believes the headers that say who calls, so it must know the gateway.
		f.check(s.Access != accessGateway || s.certs.AsksClients(), a.name,
			"%q is not loopback, and with --access gateway clients have to show a certificate, of which %s names no authority", a.value, s.Certs)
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

// advertised lists what other nodes and clients are told, when something else than the listeners.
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

// isLoopback reports whether only this machine can reach the address. A name other
// than localhost is not looked up: what it means can change after the check.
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

// warnFixed warns of settings that count when a cluster is formed, and ask for something else now. A founder's
// settings were the cluster's, so whatever differs was changed since. A node that joined may say nothing: of its settings only
// those count that were given.
func (s settings) warnFixed(formed cluster.Formed, log *slog.Logger) {
	for _, setting := range []struct{ name, asks, has string }{
		{"shards", fmt.Sprint(s.Shards), fmt.Sprint(formed.Shards)},
		{"replicas", fmt.Sprint(s.Replicas), fmt.Sprint(formed.Voters)},
		{"reading-dc", inOrder(s.ReadingCentres), inOrder(formed.ReadingCentres)},
		{"bootstrap-expect", fmt.Sprint(s.BootstrapExpect), fmt.Sprint(formed.Founders)},
	} {
		counts := s.given[setting.name] || formed.Founders > 0
		if setting.name == "bootstrap-expect" { // 0 is right on every node later, and what stands for nothing given
			counts = s.given[setting.name] && s.BootstrapExpect > 0 && formed.Founders > 0
		}
		if counts && setting.asks != setting.has {
			log.Warn("a setting counts only when a cluster is formed, and is ignored", "setting", setting.name, "asked", setting.asks, "cluster", setting.has)
		}
	}
}

// inOrder is a list whose order does not matter, as text.
func inOrder(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	sorted := slices.Clone(names)
	slices.Sort(sorted)
	return strings.Join(slices.Compact(sorted), ", ")
}
