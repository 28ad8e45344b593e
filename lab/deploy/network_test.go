package deploy

import (
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"vertebra/lab/simntp"
)

// clientIP is the address of the test itself, which is the client and the DNS server of every data centre.
const clientIP = "10.255.0.1"

// roundTrips holds the round-trip time in milliseconds between each pair of data centres.
var roundTrips = map[[2]int]float64{{0, 1}: 10, {1, 2}: 25, {0, 2}: 35}

// network connects three data centres. Data centre N owns 10.N.0.0/16 and has a router in the namespace dcN.
//
//	host --veth-- router --TAP, wirefilter, TAP-- router --veth-- host
//	                 \--veth-- the test --veth--/
//
// The delay comes from wirefilter because not every kernel has netem. A router silently drops packets for an unused
// address, so a connection to a host's previous address times out instead of being refused.
type network struct {
	t     *testing.T
	hosts int      // the number of hosts created
	names sync.Map // fully qualified DNS name to net.IP
}

func newNetwork(t *testing.T) *network {
	needKernel(t, "TAP devices", "ip", "tuntap", "add", "trial", "mode", "tap")
	n := newLocalNetworks(t, 3)
	for pair, roundTrip := range roundTrips {
		for i := range pair {
			n.ip(`-n dc%[1]d tuntap add wan%[2]d mode tap
				-n dc%[1]d link set wan%[2]d up
				-n dc%[1]d address add 10.%[1]d.0.1 peer 10.%[2]d.0.1 dev wan%[2]d`, pair[i], pair[1-i])
		}
		n.route("add", pair)
		const wire = "dpipe ip netns exec dc%[1]d vde_plug tap://wan%[2]d = wirefilter -d %[3]g = " +
			"ip netns exec dc%[2]d vde_plug tap://wan%[1]d"
		start(t, fmt.Sprint("link ", pair), strings.Fields(fmt.Sprintf(wire, pair[0], pair[1], roundTrip/2))...)
	}
	return n
}

// newLocalNetworks creates data centres that reach the test, but not each other.
func newLocalNetworks(t *testing.T, centres int) *network {
	needKernel(t, "veth devices", "ip", "link", "add", "type", "veth")
	n := &network{t: t}
	for dc := range centres {
		n.ip(`netns add dc%[1]d
			link add dc%[1]d up type veth peer name client netns dc%[1]d
			address add %[2]s peer 10.%[1]d.0.1 dev dc%[1]d
			-n dc%[1]d link set client up
			-n dc%[1]d address add 10.%[1]d.0.1 peer %[2]s dev client
			-n dc%[1]d route add blackhole default
			route add 10.%[1]d.0.0/16 via 10.%[1]d.0.1`, dc, clientIP)
		run(t, "ip", "netns", "exec", fmt.Sprint("dc", dc), "sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward")
	}
	socket, err := net.ListenPacket("udp", clientIP+":53")
	check(t, err)
	go func() { _ = dns.ActivateAndServe(nil, socket, n) }() // until the socket closes
	t.Cleanup(func() { _ = socket.Close() })
	return n
}

// clockServerAddress is where serveTime listens.
const clockServerAddress = clientIP + ":123"

// serveTime starts an NTP server, which every data centre reaches without delay.
func serveTime(t *testing.T) *simntp.Server {
	socket, err := net.ListenPacket("udp", clockServerAddress)
	check(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	server := new(simntp.Server)
	go func() {
		query := make([]byte, 512)
		for {
			size, client, err := socket.ReadFrom(query)
			if err != nil {
				return // the socket is closed
			}
			if resp := server.Respond(query[:size]); resp != nil {
				_, _ = socket.WriteTo(resp, client) // the node sends another query
			}
		}
	}()
	return server
}

// useNetworkDNS makes the commands that an isolated test runs resolve the network's names.
func useNetworkDNS(t *testing.T) {
	check(t, os.WriteFile("/run/resolv.conf", []byte("nameserver "+clientIP+"\n"), 0o644))
	run(t, "mount", "--no-mtab", "--bind", "/run/resolv.conf", "/etc/resolv.conf") // in the test's own mount namespace
}

// ip runs the ip command once for each line.
func (n *network) ip(format string, args ...any) {
	n.t.Helper()
	for line := range strings.Lines(fmt.Sprintf(format, args...)) {
		run(n.t, strings.Fields("ip "+line)...)
	}
}

// route adds or deletes the routes between two data centres.
func (n *network) route(verb string, pair [2]int) {
	for i := range pair {
		n.ip("-n dc%d route %s 10.%[3]d.0.0/16 via 10.%[3]d.0.1", pair[i], verb, pair[1-i])
	}
}

// cutOff drops all packets between one data centre and the others until heal is called. Its clients still reach it.
func (n *network) cutOff(dc int) (heal func()) {
	change := func(verb string) {
		n.route(verb, [2]int{dc, (dc + 1) % 3})
		n.route(verb, [2]int{dc, (dc + 2) % 3})
	}
	change("delete")
	return func() { change("add") }
}

// addHost creates a host with a new address, which is also the name of its namespace.
func (n *network) addHost(dc int) (ip string) {
	n.hosts++
	ip = fmt.Sprintf("10.%d.1.%d", dc, n.hosts)
	n.ip(`netns add %[2]s
		-n dc%[1]d link add host%[3]d up type veth peer name eth0 netns %[2]s
		-n dc%[1]d address add 10.%[1]d.0.1 peer %[2]s dev host%[3]d
		-n %[2]s link set lo up
		-n %[2]s link set eth0 up
		-n %[2]s address add %[2]s peer 10.%[1]d.0.1 dev eth0
		-n %[2]s route add default via 10.%[1]d.0.1`, dc, ip, n.hosts)
	return ip
}

func (n *network) removeHost(ip string) { n.ip("-n %[1]s link delete eth0\nnetns delete %[1]s", ip) }

// ServeDNS implements dns.Handler.
func (n *network) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	response, question := new(dns.Msg).SetReply(query), query.Question[0]
	response.Authoritative = true
	if ip, known := n.names.Load(question.Name); !known {
		response.Rcode = dns.RcodeNameError
	} else if question.Qtype == dns.TypeA {
		header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
		response.Answer = []dns.RR{&dns.A{Hdr: header, A: ip.(net.IP)}}
	}
	_ = w.WriteMsg(response) // the resolver retries
}
