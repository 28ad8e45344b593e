package rules

import (
	"fmt"
	"go/ast"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// module is the import path of the repository's root.
const module = "vertebra"

// scheduler is the package that paces background work in the cluster and in the services.
const scheduler = "cluster/background"

// Every layer may import these packages, because they import no other.
const (
	pacing   = "consensus/pacing"   // backoff, sleep and rate limits
	condlock = "consensus/condlock" // the mutex that does not stop simulated time
	dialler  = "consensus/dial"     // connections to host names
)

// clusterVersions is the package that names the releases. It imports no other.
const clusterVersions = "cluster/versions"

// mayUseVersions reports whether an import is that of clusterVersions by a layer that may know of clusters.
func mayUseVersions(i imports) bool {
	return i.to == clusterVersions && within(i.from, "cluster", "api")
}

// The packages around cluster/shard, from the bottom.
const (
	clusterNames = "cluster/base"
	peerCalls    = "cluster/rpc"
	requests     = "cluster/requests"
)

// isShardOrBelow reports whether a folder of cluster is one that package shard may import, or that package itself.
func isShardOrBelow(folder string) bool {
	return within(folder, "cluster/shard", peerCalls, clusterNames, "cluster/placement", "cluster/transfer",
		"cluster/admission", scheduler)
}

// clusterFixture is the package that starts nodes for the tests of cluster and the packages below it.
const clusterFixture = "cluster/clustertest"

// imports describes one import. If own is set, to is a directory of this repository.
type imports struct {
	from, to  string
	own, test bool
}

// within reports whether a folder or an import path is the given one or below it.
func within(name string, parents ...string) bool {
	return slices.ContainsFunc(parents, func(p string) bool { return name == p || strings.HasPrefix(name, p+"/") })
}

// isService reports whether a folder belongs to a service.
func isService(folder string) bool { return strings.HasPrefix(folder, "api/services/") }

// serviceOf returns the top folder of the service that contains folder.
func serviceOf(folder string) string { return strings.Join(strings.Split(folder, "/")[:3], "/") }

// deliversEvents reports whether an import is the one by which the delivery of events matches subscriptions.
func deliversEvents(from, to string) bool {
	return from == "api/server/delivery" && to == "api/services/events"
}

// forbidden lists the prohibited imports, each with its message.
var forbidden = []struct {
	reason string
	is     func(i imports) bool
}{
	{"cmd is the top layer: nothing imports a command, except the tests of the whole program", func(i imports) bool {
		return i.own && within(i.to, "cmd") && !within(i.from, "cmd", "lab/system")
	}},
	{"bench drives the system from outside: only cmd imports it, except that tests may use its synthetic data", func(i imports) bool {
		return i.own && within(i.to, "bench") && !within(i.from, "bench", "cmd", "lab/centres", "lab/simulation", "lab/system") && !(i.test && within(i.to, "bench/people", "bench/history"))
	}},
	{"lab injects faults: the command wires it in, and the product imports it in tests only", func(i imports) bool {
		return i.own && within(i.to, "lab") && !i.test && !within(i.from, "lab", "bench", "cmd", clusterFixture)
	}},
	{"lab wraps disks and sockets: it may import storage, but not the node", func(i imports) bool {
		return i.own && within(i.from, "lab") && !i.test && !within(i.to, "lab", "storage")
	}},
	{"lower layers must not import api", func(i imports) bool {
		return i.own && within(i.to, "api") && within(i.from, "cluster", "consensus", "storage", "index")
	}},
	{"consensus, storage and index must not import cluster", func(i imports) bool {
		return i.own && within(i.to, "cluster") && within(i.from, "consensus", "storage", "index")
	}},
	{"consensus, storage and index must not import each other", func(i imports) bool {
		return i.own && slices.ContainsFunc([]string{"consensus", "storage", "index"}, func(part string) bool {
			return within(i.to, part) && within(i.from, "consensus", "storage", "index") && !within(i.from, part)
		})
	}},
	{"api accesses data through cluster; of storage and consensus, it may import only storage/record", func(i imports) bool {
		return i.own && within(i.from, "api") && (within(i.to, "consensus") || within(i.to, "storage") && !within(i.to, "storage/record"))
	}},
	{"storage/record/recordtest is a fake shard for tests only", func(i imports) bool {
		return i.to == "storage/record/recordtest" && !i.test && i.from != "api/server/apitest"
	}},
	{"cluster/clustertest is a fixture for tests only", func(i imports) bool {
		return i.to == clusterFixture && !i.test
	}},
	{"storage/record is a leaf: it holds shared types and must not import the layers that use them", func(i imports) bool {
		return i.own && i.from == "storage/record" && i.to != "lab/property"
	}},
	{"services and the packages below them must not import cluster, net/http or gRPC", func(i imports) bool {
		// Package service declares routes in terms of gRPC and HTTP, and package access reads credentials from them.
		transport := !i.own && within(i.to, "net/http", "google.golang.org/grpc") && !within(i.from, "api/framework/service", "api/framework/access")
		// The retrieval proxy is an HTTP client, and the directory tests its addresses against one.
		if within(i.to, "net/http") && (i.from == "api/services/retrieval" || i.test && i.from == "api/framework/directory") {
			return false
		}
		node := i.own && within(i.to, "cluster") && i.to != scheduler
		return within(i.from, "api/services", "api/framework", "api/fhir") && (node || transport)
	}},
	{"a service does not import another; shared code belongs in api/framework or api/fhir", func(i imports) bool {
		loadsPeople := i.test && within(i.from, "api/services/events") && i.to == "api/services/demographics"
		return i.own && isService(i.from) && isService(i.to) && !loadsPeople && serviceOf(i.to) != serviceOf(i.from)
	}},
	{"a service does not import the server that runs it", func(i imports) bool {
		return i.own && isService(i.from) && within(i.to, "api/server", "api/web") && !(i.test && i.to == "api/server/apitest")
	}},
	{"the framework is below the services and the server", func(i imports) bool {
		return i.own && within(i.from, "api/framework") && within(i.to, "api/services", "api/server", "api/web") && !(i.test && i.to == "api/server/apitest")
	}},
	{"api/fhir is below the rest of api", func(i imports) bool {
		return i.own && within(i.from, "api/fhir") && within(i.to, "api") && !within(i.to, "api/fhir")
	}},
	{"the server knows the services only through the list that it is given", func(i imports) bool {
		return i.own && !i.test && within(i.from, "api/server") && isService(i.to) && !deliversEvents(i.from, i.to)
	}},
	{"pages are clients of the HTTP interfaces: they may import only the types of callers, FHIR, placement and slow requests", func(i imports) bool {
		return i.own && within(i.from, "api/web") &&
			!within(i.to, "api/web", "api/framework/access", "api/fhir", "cluster/placement", "cluster/slowlog")
	}},
	{"the scheduler is a leaf, so that services can use it", func(i imports) bool {
		return i.own && i.from == scheduler
	}},
	{"pacing, condlock and dial are leaves, so that every layer can use them", func(i imports) bool {
		return within(i.from, pacing, condlock, dialler) && (i.own || strings.Contains(i.to, "."))
	}},
	{"the cluster versions, the stamps, the choice of replicas and routes, and the quorum's decision depend on no other package", func(i imports) bool {
		return i.own && i.to != i.from &&
			within(i.from, clusterVersions, "cluster/stamps", "cluster/shard/detour", "cluster/shard/reach", "consensus/quorum")
	}},
	{"the safety rules of leases depend on no other package, and their policy on no replica", func(i imports) bool {
		const rules = "cluster/shard/lease"
		return i.own && !i.test && (i.from == rules || i.from == "cluster/shard/leasepolicy" && !within(i.to, rules, pacing))
	}},
	{"the selection of candidates needs no replica", func(i imports) bool {
		return i.own && i.from == "cluster/shard/candidates" && !within(i.to, "storage", "index", "cluster/shard/readtrace", clusterNames)
	}},
	{"the indexer needs no replica", func(i imports) bool {
		return i.own && i.from == "cluster/shard/indexer" && i.to == "cluster/shard"
	}},
	{"only storage imports pebble", func(i imports) bool {
		// bench/peers uses Pebble as its baseline, and labdisk implements Pebble's file system.
		return within(i.to, "github.com/cockroachdb/pebble", "github.com/cockroachdb/pebble/v2") && !within(i.from, "storage", "lab/labdisk", "bench/peers")
	}},
	{"only index/engine imports bleve", func(i imports) bool {
		return within(i.to, "github.com/blevesearch") && !within(i.from, "index/engine", "index/indextest")
	}},
	{"only consensus runs raft; cluster may use its types", func(i imports) bool {
		return within(i.to, "github.com/hashicorp/raft") && !within(i.from, "consensus", "cluster")
	}},
	{"only cluster gossips", func(i imports) bool {
		// gossipwan and the simulated network are transports that memberlist sends over.
		return within(i.to, "github.com/hashicorp/memberlist") && !within(i.from, "cluster", "lab/gossipwan", "lab/simnet")
	}},
	{"transfer is given its connection: it may import only storage, and lab in tests", func(i imports) bool {
		return i.own && within(i.from, "cluster/transfer") && !within(i.to, "storage") && !(i.test && within(i.to, "lab"))
	}},
	{"base and rpc link no store: they may import only the shared types, and rpc the trace of a request", func(i imports) bool {
		if i.test || !within(i.from, clusterNames, peerCalls) {
			return false
		}
		forCalls := i.from == peerCalls && (i.to == clusterNames || i.to == "cluster/shard/readtrace")
		library := i.own || strings.Contains(i.to, ".")
		return library && i.to != "storage/record" && !forCalls
	}},
	{"jobapi is a leaf: it may import only base and the shared types", func(i imports) bool {
		return i.own && i.from == "cluster/jobs/jobapi" && i.to != clusterNames && i.to != "storage/record"
	}},
	{"objstore and diskfault are leaves", func(i imports) bool {
		return i.own && within(i.from, "cluster/backup/objstore", "lab/diskfault")
	}},
	{"the trace of a request is a leaf", func(i imports) bool {
		return i.own && !i.test && i.from == "cluster/shard/readtrace"
	}},
	{"a shard runs without a node: it must not import the cluster packages above it", func(i imports) bool {
		return i.own && within(i.from, "cluster/shard") && within(i.to, "cluster") && !isShardOrBelow(i.to)
	}},
	{"requests run without a node: they must not import the cluster packages above them", func(i imports) bool {
		return i.own && within(i.from, requests) && within(i.to, "cluster") && !isShardOrBelow(i.to)
	}},
	{"requests leave raft and leases to package shard", func(i imports) bool {
		const raft = "github.com/hashicorp/raft"
		return within(i.from, requests) && !i.test && within(i.to, raft, "consensus", "cluster/shard/lease")
	}},
	{"admission is a leaf, which shards and the API both import", func(i imports) bool {
		return i.own && within(i.from, "cluster/admission")
	}},
	{"jobs belong to a shard and must not import the node", func(i imports) bool {
		return i.own && !i.test && within(i.from, "cluster/jobs") && within(i.to, "cluster") &&
			!isShardOrBelow(i.to) && !within(i.to, requests, "cluster/jobs", "cluster/faultpoint")
	}},
	{"control must not import the node that runs it", func(i imports) bool {
		return i.own && within(i.from, "cluster/control") && (i.to == "cluster" || i.to == "cluster/datadir")
	}},
	{"cluster/datadir is below the node and control, and must not import them", func(i imports) bool {
		return i.own && within(i.from, "cluster/datadir") && within(i.to, "cluster") && !isShardOrBelow(i.to) &&
			!within(i.to, "cluster/datadir")
	}},
	{"nothing below cluster speaks HTTP", func(i imports) bool {
		return within(i.to, "net/http") && within(i.from, "consensus", "storage", "index")
	}},
	{"log with log/slog: other loggers do not redact by type", func(i imports) bool {
		return i.to == "log" && !(i.test && i.from == "cmd/vertebra/logs") // which tests the redirection of package log
	}},
}

// importRule reports forbidden imports. It also covers tests, including external test packages.
func importRule(t *tree) (violations []string) {
	for _, s := range t.sources {
		if s.generated {
			continue
		}
		for _, spec := range s.file.Imports {
			to, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				continue // the parser has refused it already
			}
			i := imports{from: s.dir, to: to, test: s.test}
			if rest, own := strings.CutPrefix(to, module+"/"); own {
				i.to, i.own = rest, true
			}
			for _, wall := range forbidden {
				if !within(i.to, pacing, condlock, dialler) && !mayUseVersions(i) && wall.is(i) {
					violations = append(violations, fmt.Sprintf("%s imports %s: %s", t.at(spec), to, wall.reason))
				}
			}
		}
	}
	return violations
}

func TestImportDiagram(t *testing.T) {
	importing := func(name, to string) map[string]string {
		return map[string]string{name: "package p\n\nimport _ " + strconv.Quote(to) + "\n"}
	}
	checkRule(t, importRule, []ruleCase{
		{"allowed", importing("cmd/vertebra/a.go", "vertebra/cluster"), ""},
		{"the nouns", importing("api/services/demographics/a.go", "vertebra/storage/record"), ""},
		{"within a part", importing("storage/a.go", "vertebra/storage/record"), ""},
		{"people for a test", importing("api/services/demographics/a_test.go", "vertebra/bench/people"), ""},
		{"shared vocabulary", importing("api/services/demographics/a.go", "vertebra/api/fhir"), ""},
		{"command", importing("bench/a.go", "vertebra/cmd/vertebra"), "nothing imports a command"},
		{"bench", importing("api/a.go", "vertebra/bench/people"), "only cmd imports it"},
		{"lab in a test", importing("consensus/a_test.go", "vertebra/lab/wan"), ""},
		{"lab in a command", importing("cmd/vertebra/a.go", "vertebra/lab/labdisk"), ""},
		{"lab in the product", importing("consensus/a.go", "vertebra/lab/wan"), "in tests only"},
		{"lab and a node", importing("lab/labdisk/a.go", "vertebra/cluster"), "but not the node"},
		{"up to api", importing("cluster/a.go", "vertebra/api/fhir"), "must not import api"},
		{"up to cluster", importing("index/a.go", "vertebra/cluster"), "must not import cluster"},
		{"across", importing("consensus/a.go", "vertebra/storage"), "must not import each other"},
		{"across to storage/record", importing("index/a.go", "vertebra/storage/record"), "must not import each other"},
		{"past cluster", importing("api/a.go", "vertebra/storage"), "through cluster"},
		{"a shard for a test", importing("api/services/pointers/a_test.go", "vertebra/storage/record/recordtest"), ""},
		{"a shard for tests", importing("api/services/pointers/a.go", "vertebra/storage/record/recordtest"), "for tests"},
		{"leaf", importing("storage/record/a.go", "vertebra/storage"), "is a leaf"},
		{"service and cluster", importing("api/services/pointers/a.go", "vertebra/cluster"), "cluster, net/http or gRPC"},
		{"service and HTTP", importing("api/services/pointers/a.go", "net/http"), "cluster, net/http or gRPC"},
		{"parts of a service", importing("api/services/prescriptions/operations/a.go", "vertebra/api/services/prescriptions/message"), ""},
		{"service and service", importing("api/services/pointers/a.go", "vertebra/api/services/demographics"), "does not import another"},
		{"the framework and a service", importing("api/framework/service/a.go", "vertebra/api/services/pointers"), "the framework is below"},
		{"the framework and cluster", importing("api/framework/service/a.go", "vertebra/cluster"), "cluster, net/http or gRPC"},
		{"service and backend", importing("api/services/pointers/a.go", "vertebra/api/server/backend"), "does not import the server"},
		{"tokens and a service", importing("api/server/tokens/a.go", "vertebra/api/services/pointers"), "the list that it is given"},
		{"a service and delivery", importing("api/services/events/operations/a.go", "vertebra/api/server/delivery"), "does not import the server"},
		{"accesses and their archive", importing("api/server/audit/archive/a.go", "vertebra/api/server/audit"), ""},
		{"the edge and the audit log", importing("api/server/edge/a.go", "vertebra/api/server/audit"), ""},
		{"the edge and a service", importing("api/server/edge/a.go", "vertebra/api/services/pointers"), "the list that it is given"},
		{"a service and the edge", importing("api/services/pointers/a.go", "vertebra/api/server/edge"), "does not import the server"},
		{"a page and a service", importing("api/web/recordview/a.go", "vertebra/api/services/demographics"), "clients of the HTTP interfaces"},
		{"admission", importing("cluster/admission/a.go", "vertebra/cluster/shard"), "admission is a leaf"},
		{"scheduler", importing("cluster/background/a.go", "vertebra/cluster/shard"), "the scheduler is a leaf"},
		{"pacing from above", importing("api/client/a.go", "vertebra/consensus/pacing"), ""},
		{"pacing and raft", importing("consensus/pacing/a.go", "vertebra/consensus"), "are leaves"},
		{"condlock from storage", importing("storage/a.go", "vertebra/consensus/condlock"), ""},
		{"condlock and raft", importing("consensus/condlock/a.go", "vertebra/consensus"), "are leaves"},
		{"pebble", importing("cluster/a.go", "github.com/cockroachdb/pebble/v2/vfs"), "only storage"},
		{"bleve", importing("storage/a_test.go", "github.com/blevesearch/bleve/v2"), "only index"},
		{"bleve in the query language", importing("index/a.go", "github.com/blevesearch/bleve/v2"), "only index/engine"},
		{"raft", importing("storage/a.go", "github.com/hashicorp/raft"), "only consensus"},
		{"gossip", importing("cmd/vertebra/a.go", "github.com/hashicorp/memberlist"), "only cluster"},
		{"HTTP far down", importing("storage/a.go", "net/http"), "speaks HTTP"},
		{"transfer and its links", importing("cluster/transfer/a_test.go", "vertebra/lab/wan"), ""},
		{"transfer and the transport", importing("cluster/transfer/a.go", "vertebra/consensus/transport"), "may import only storage"},
		{"jobs and node", importing("cluster/jobs/a.go", "vertebra/cluster"), "jobs belong to a shard"},
		{"jobs tested on a node", importing("cluster/jobs/a_test.go", "vertebra/cluster/clustertest"), ""},
		{"the fixture in the product", importing("api/a.go", "vertebra/cluster/clustertest"), "for tests only"},
		{"jobs and shard", importing("cluster/jobs/a.go", "vertebra/cluster/shard"), ""},
		{"control and node", importing("cluster/control/a.go", "vertebra/cluster"), "control must not import"},
		{"folder and node", importing("cluster/datadir/a.go", "vertebra/cluster"), "cluster/datadir is below"},
		{"folder and shard", importing("cluster/datadir/a.go", "vertebra/cluster/shard"), ""},
		{"lease and policy", importing("cluster/shard/lease/a.go", "vertebra/cluster/shard/leasepolicy"), "safety rules"},
		{"shard and control", importing("cluster/shard/a.go", "vertebra/cluster/control"), "runs without a node"},
		{"shard and node", importing("cluster/shard/a.go", "vertebra/cluster"), "runs without a node"},
		{"shard and requests", importing("cluster/shard/a.go", "vertebra/cluster/requests"), "runs without a node"},
		{"requests and shard", importing("cluster/requests/a.go", "vertebra/cluster/shard"), ""},
		{"requests and jobs", importing("cluster/requests/a.go", "vertebra/cluster/jobs"), "run without a node"},
		{"requests and raft", importing("cluster/requests/a.go", "github.com/hashicorp/raft"), "leave raft"},
		{"requests and the log", importing("cluster/requests/a.go", "vertebra/consensus"), "leave raft"},
		{"requests and leases", importing("cluster/requests/a.go", "vertebra/cluster/shard/lease"), "leave raft"},
		{"rpc and base", importing("cluster/rpc/a.go", "vertebra/cluster/base"), ""},
		{"rpc and the store", importing("cluster/rpc/a.go", "vertebra/storage"), "link no store"},
		{"rpc and shard", importing("cluster/rpc/a.go", "vertebra/cluster/shard"), "link no store"},
		{"base and rpc", importing("cluster/base/a.go", "vertebra/cluster/rpc"), "link no store"},
		{"base and the index", importing("cluster/base/a.go", "vertebra/index"), "link no store"},
		{"jobapi and the index", importing("cluster/jobs/jobapi/a.go", "vertebra/index"), "jobapi is a leaf"},
		{"objstore and the store", importing("cluster/backup/objstore/a.go", "vertebra/storage"), "are leaves"},
		{"the trace and the store", importing("cluster/shard/readtrace/a.go", "vertebra/storage"), "is a leaf"},
		{"log", importing("cluster/a.go", "log"), "log/slog"},
	})
}

// listRule checks that the server and the framework know the services only through the list in package api. Commands
// and benchmarks import the service that owns a name, so that an edit to another service does not rebuild them.
func listRule(t *tree) (violations []string) {
	for _, s := range t.code() {
		for _, spec := range s.file.Imports {
			to := strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module+"/")
			if !isService(to) || s.dir == "api" || within(s.dir, "cmd", "bench") || deliversEvents(s.dir, to) {
				continue
			}
			if service := serviceOf(to); !within(s.dir, service) {
				violations = append(violations, fmt.Sprintf("%s names %s: only package api, commands and benchmarks may import a service", t.at(spec), service))
			}
		}
	}
	return violations
}

func TestServicesAreKnownToTheListAlone(t *testing.T) {
	naming := func(name string) map[string]string {
		return map[string]string{
			"api/services/summaries/service.go": "package p\n\nvar _ = service.Service{}\n",
			name:                                "package p\n\nimport _ \"vertebra/api/services/summaries\"\n",
		}
	}
	checkRule(t, listRule, []ruleCase{
		{"the list", naming("api/services.go"), ""},
		{"the service", naming("api/services/summaries/a.go"), ""},
		{"a test", naming("api/a_test.go"), ""},
		{"the server", naming("api/server/edge/a.go"), "names api/services/summaries"},
		{"a command", naming("cmd/vertebra/a.go"), ""},
	})
}

// linkFiles may read the stored links between merged NHS numbers. Other code uses package people, so it cannot miss a
// number.
var linkFiles = []string{
	"api/framework/people/status.go", "api/framework/people/numbers.go",
	"api/services/demographics/merged.go", "api/services/demographics/facts.go", "api/services/demographics/document_person.go",
}

func linkRule(t *tree) (violations []string) {
	for _, s := range t.code() {
		if !within(s.dir, "api", "cmd", "bench") || slices.Contains(linkFiles, s.name) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if field, is := n.(*ast.SelectorExpr); is && (field.Sel.Name == "MergedInto" || field.Sel.Name == "MergedNumbers") {
				violations = append(violations, fmt.Sprintf("%s reads the links between merged numbers: use package people", t.at(field)))
			}
			return true
		})
	}
	return violations
}

func TestOnePackageKnowsMergedNumbers(t *testing.T) {
	reading := func(name, field string) map[string]string {
		return map[string]string{name: "package p\n\nvar _ = x." + field + "\n"}
	}
	checkRule(t, linkRule, []ruleCase{
		{"its package", reading("api/framework/people/numbers.go", "MergedNumbers"), ""},
		{"a service", reading("api/services/pointers/a.go", "MergedNumbers"), "use package people"},
		{"the edge", reading("api/a.go", "MergedInto"), "use package people"},
	})
}
